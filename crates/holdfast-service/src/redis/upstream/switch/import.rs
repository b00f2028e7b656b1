//! Turns keys of the upstream into the writes that create them in the cluster.

use bytes::Bytes;
use holdfast_core::keys::{
    Blob, Change, DATABASES, ELEMENTS_MAX, Effect, End, Expiry, Key, Step, VALUE_LEN_MAX,
};
use holdfast_core::upstream::Fingerprint;

use super::groups::Groups;
use crate::redis::upstream::server::{Content, RemoteKey, name_some, score_of};

/// The maximum size of a fingerprint in the log, in bytes.
const FINGERPRINT_BYTES: usize = 32;
/// The size of one part of the copy, which is one log entry.
const PART_STEPS_MAX: usize = 4_096;
const PART_BYTES_MAX: usize = 256 << 10;

/// The writes of a take-over, in parts that fit into one entry of the log.
#[derive(Default)]
pub(super) struct Import {
    pub(super) parts: Vec<Part>,
    pub(super) groups: Groups,
    pub(super) keys: u64,
    last_part_bytes: usize,
}

#[derive(Default)]
pub(super) struct Part {
    pub(super) steps: Vec<Step>,
    pub(super) originals: Vec<(Key, Fingerprint)>,
}

impl Import {
    /// Adds a key, or explains why it cannot be migrated.
    pub(super) fn add(&mut self, remote: &RemoteKey, content: &Content) -> Result<(), String> {
        let db = u8::try_from(remote.db).ok().filter(|db| *db < DATABASES);
        let db = db.ok_or_else(|| {
            cannot_migrate(
                &remote.name,
                &format!(
                    "it is in database {}, and the Redis port only has {DATABASES} databases",
                    remote.db
                ),
            )
        })?;
        let key =
            Key::new(db, &remote.name).map_err(|error| cannot_migrate(&remote.name, &error.to_string()))?;
        let changes = changes_of(content).map_err(|why| cannot_migrate(&remote.name, &why))?;
        // Redis does not record which keys are locks, so treat keys with a TTL and non-integer strings as locks.
        let has_looked = content.ttl_ms.is_some() || content.kind == "string" && content.count().is_none();
        for change in changes {
            self.make_room(key.name().len() + bytes_of(&change))
                .steps
                .push(Step { effect: Effect::Write(key.clone(), change), has_looked });
        }
        self.make_room(key.name().len() + FINGERPRINT_BYTES).originals.push((key, content.fingerprint()));
        self.groups.add("copy", remote, content);
        self.keys += 1;
        Ok(())
    }

    fn make_room(&mut self, bytes: usize) -> &mut Part {
        self.last_part_bytes += bytes;
        if self.parts.last().is_none_or(|part| part.steps.len() == PART_STEPS_MAX)
            || self.last_part_bytes > PART_BYTES_MAX
        {
            self.parts.push(Part::default());
            self.last_part_bytes = bytes;
        }
        self.parts.last_mut().expect("there is at least one part")
    }
}

fn changes_of(Content { kind, ttl_ms, items, .. }: &Content) -> Result<Vec<Change>, String> {
    let blob = |bytes: &Bytes| Blob::new(bytes);
    let pairs = items.as_chunks::<2>().0.iter();
    // Redis keeps a key throughout the millisecond of its deadline.
    let expiry = ttl_ms.map_or(Expiry::Never, |ttl_ms| Expiry::AfterMs(ttl_ms + 1));
    let mut changes: Vec<_> = match &kind[..] {
        b"string" => {
            let value =
                items.first().ok_or_else(|| format!("its value is larger than {VALUE_LEN_MAX} bytes"))?;
            return Ok(vec![Change::Set(blob(value), expiry)]);
        }
        b"hash" => pairs.map(|pair| Change::HashSet(blob(&pair[0]), blob(&pair[1]))).collect(),
        b"set" => items.iter().map(|member| Change::SetAdd(blob(member))).collect(),
        b"list" => items.iter().map(|element| Change::ListPush(End::Back, blob(element))).collect(),
        b"zset" => {
            let add =
                |[member, score]: &[Bytes; 2]| Some(Change::SortedSetAdd(blob(member), score_of(score)?));
            pairs.map(add).collect::<Option<_>>().ok_or("one of its scores is not a number")?
        }
        other => return Err(format!("the Redis port does not support its type, {}", other.escape_ascii())),
    };
    if changes.is_empty() {
        return Err(format!("it has more than {ELEMENTS_MAX} elements"));
    }
    changes.extend(ttl_ms.map(|_| Change::Expire(expiry)));
    Ok(changes)
}

fn bytes_of(change: &Change) -> usize {
    match change {
        Change::HashSet(field, value) => field.len() + value.len(),
        Change::Set(blob, _)
        | Change::SetAdd(blob)
        | Change::ListPush(_, blob)
        | Change::SortedSetAdd(blob, _) => blob.len(),
        _ => 0,
    }
}

pub(super) fn cannot_migrate(name: &[u8], why: &str) -> String {
    format!(
        "the key {} cannot be migrated: {why}. Delete it, or use patterns that exclude it",
        name_some([name]).unwrap_or_default()
    )
}
