// The four things that an operator can end: the wording, the request and the consequences of each.

import {
  holdConsequences,
  ONE_WAIT,
  ownerConsequences,
  sessionConsequences,
  waitConsequences,
  waitsOf,
} from './consequences.js';
import { foreign, t } from './dom.js';
import { count, holdsAndWaits } from './text.js';

/**
 * Each function takes the target, which is fixed when the form opens. `noun` and `consequences` also take the details as
 * they are now, and `consequences` is falsy once the target has ended. The fields of a body and the options of its command have the same names.
 */
export const ENDINGS = {
  hold: {
    noun: () => 'the hold',
    title: ({ owner, name }) => t`End the hold of ${foreign(owner)} on ${foreign(name)}?`,
    call: ({ name, fence }) => ({ path: '/v1/locks/-/force-release', query: { name }, body: { fence } }),
    command: ({ name }) => ['force-release', name],
    outcome: ({ fence, name }) => `You ended the hold with fence ${fence} on ${name}.`,
    consequences({ fence }, { lock }, age) {
      const holder = lock?.holders.find((candidate) => candidate.fence === fence);
      return holder && holdConsequences(lock, holder, age);
    },
  },
  wait: {
    noun: ({ owner }, { lock }) => (lock ? waitsOf(lock, owner) : ONE_WAIT),
    title: ({ owner, name }, noun) => t`End ${noun} of ${foreign(owner)} for ${foreign(name)}?`,
    call: ({ name, owner }) => ({ path: '/v1/locks/-/force-leave', query: { name }, body: { owner } }),
    command: ({ name }) => ['force-leave', name],
    outcome({ owner, name }, { left }) {
      if (left === 0) return `An earlier try of this request has already ended all waits of ${owner} for ${name}.`;
      return `You ended ${left === 1 ? 'the wait' : count(left, 'wait')} of ${owner} for ${name}.`;
    },
    consequences: ({ owner }, { lock }, age) =>
      lock?.queue.some((it) => it.owner === owner) && waitConsequences(lock, owner, age),
  },
  owner: {
    noun: () => 'all of them',
    title: ({ owner }) => t`End all holds and waits of ${foreign(owner)}?`,
    call: ({ owner, seen }) => ({ path: '/v1/holds/force-release', body: { owner, max_fence: seen.max_fence ?? 1 } }),
    command: ({ owner }) => ['force-release-all', owner, 'owner'],
    outcome({ owner, isUncounted }, { released, left, skipped }) {
      const rest =
        skipped > 0
          ? ` ${count(skipped, 'other was', 'others were')} skipped because you do not have the operate permission.`
          : '';
      const more = isUncounted ? ' The request that was not confirmed may have ended more.' : '';
      return `You ended ${holdsAndWaits(released, left)} of ${owner}.${more}${rest}`;
    },
    consequences: ({ owner, seen }, { holds }) =>
      holds?.holds_total + holds?.waits_total > 0 && ownerConsequences(owner, seen, holds),
  },
  session: {
    noun: () => 'the session',
    title: ({ id, owner }) => t`End session ${foreign(id)} of ${foreign(owner)}?`,
    call: ({ id }) => ({ path: `/v1/sessions/${id}/force-end`, body: {} }),
    command: ({ id }) => ['session force-end', id],
    outcome: ({ id }, { released }) => `You ended session ${id}, which held ${count(released, 'lock')}.`,
    consequences: (_, { session }, age) => session && sessionConsequences(session, age),
  },
};
