//! Verifies the identity token of a request, and ends waits and streams that outlast it.

use std::time::Duration;

use holdfast_access::{IdentityToken, TokenFlaw};
use holdfast_api::ErrorCode;
use holdfast_core::format_duration;

use crate::access::{NoSigner, Revision};
use crate::context::{PresentedToken, RequestContext, Verdict};
use crate::error::{ServiceError, ServiceResult};
use crate::operation::Operation;
use crate::service::Service;

/// How long a wait may outlast its token. Clients repeat a waiting request every 25 s, with their newest token, and keep
/// their place in the queue that way.
const WAIT_GRACE: Duration = Duration::from_secs(30);

const UNDECIDED: &str = "This node does not know the key of this identity token, and cannot fetch the issuer's keys right now. \
 Nothing was changed. Retry, or use another node. If the error persists, check the node's log.";

impl Service {
    /// Whether the caller has a valid certificate, API key or identity token, whatever its permissions.
    pub(crate) async fn is_identified(&self, context: &RequestContext) -> ServiceResult<bool> {
        let revision = self.access.current();
        authenticate(context, &revision).await?;
        Ok(revision.rules.identify(context.credentials()).name().is_some())
    }
}

/// Verifies the request's identity token unless it has been verified already. May wait for the issuer's keys.
pub(super) async fn authenticate(context: &RequestContext, revision: &Revision) -> ServiceResult<()> {
    let Some(presented) = context.unjudged_token() else { return Ok(()) };
    let token = &presented.token;
    let verdict = match (presented.issuer_in(revision), token.check_form()) {
        (None, _) => Verdict::UnknownIssuer,
        (Some(_), Err(flaw)) => Verdict::Flawed(flaw),
        (Some(issuer), Ok(())) => match issuer.signer_of(token).await {
            Ok(signer) => {
                presented.signer.get_or_init(|| signer);
                presented.verdict().unwrap_or(Verdict::UnknownSigner)
            }
            Err(NoSigner::Unknown) => Verdict::UnknownSigner,
            Err(NoSigner::Undecided) => return Err(ServiceError::new(ErrorCode::NoLeader, UNDECIDED)),
        },
    };
    context.0.verdict.get_or_init(|| verdict);
    Ok(())
}

/// How long a wait or a stream may still run; none if it has no token. A stream resumes without a gap, so it ends with
/// its token.
pub(super) fn time_left(context: &RequestContext, operation: Operation) -> ServiceResult<Option<Duration>> {
    let Some(presented) = context.valid_token() else { return Ok(None) };
    let left = presented.time_left(if operation == Operation::Watch { Duration::ZERO } else { WAIT_GRACE });
    match presented.verdict() {
        Some(verdict) if left.is_zero() || verdict == Verdict::UnknownSigner => {
            Err(ServiceError::new(ErrorCode::Unauthenticated, explain(presented, verdict, None)))
        }
        _ => Ok(Some(left)),
    }
}

/// Explains why authentication failed. Quotes claims only if the token's signature is valid.
pub(super) fn explain(presented: &PresentedToken, verdict: Verdict, revision: Option<&Revision>) -> String {
    match verdict {
        Verdict::UnknownIssuer => {
            "The access policy does not list the issuer of this identity token. Ask an admin to add the \
             token's exact `iss` claim to `tokens`."
                .into()
        }
        Verdict::UnknownSigner => {
            "This identity token is not signed by any of the issuer's published keys. Get a new token.".into()
        }
        Verdict::Flawed(TokenFlaw::Expired(seconds)) => {
            let ago = format_duration(Duration::from_secs(seconds));
            format!(
                "The identity token expired {ago} ago. Get a new one. Clients read their key file again when it changes."
            )
        }
        Verdict::Flawed(TokenFlaw::NotYetValid(seconds)) => {
            let wait = format_duration(Duration::from_secs(seconds));
            format!(
                "The identity token is not valid for another {wait}, according to this node's clock. Use another token."
            )
        }
        Verdict::Flawed(flaw) => format!("The identity token {flaw}. Use another token."),
        Verdict::Valid => unmatched(&presented.token, revision),
    }
}

fn unmatched(token: &IdentityToken, revision: Option<&Revision>) -> String {
    let subject = token.subject().unwrap_or_default();
    if revision
        .and_then(|revision| revision.rules.policy.as_ref())
        .is_some_and(|policy| policy.has_audience_of(token))
    {
        return format!(
            "No section of the access policy matches the claims of the identity token of {subject:?}. Ask an admin to add \
             them to `tokens`."
        );
    }
    let audiences: Vec<_> = token.audiences().collect();
    format!(
        "The identity token of {subject:?} is for {audiences:?}, and the access policy has no such audience \
         for its issuer. Get a token for the audience that the policy specifies."
    )
}
