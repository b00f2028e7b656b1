// The list of sessions.

import { h, quiet } from '../dom.js';
import { sessionLink } from '../links.js';
import { liveness } from '../liveness.js';
import { state } from '../state.js';
import { who } from '../words.js';
import { countColumn, pageButtons, table } from './controls.js';

function renewalCell(session, age) {
  const { tone, fact } = liveness(session, age);
  return h(`span.${tone}`, fact);
}

export function sessionsView({ sessions, next }, age) {
  const columns = [
    { title: 'Session', cell: ({ id }) => h('span.name', sessionLink(id)) },
    { title: 'Owner', cell: who },
    { title: 'Renewal', cell: (session) => renewalCell(session, age) },
    countColumn('Holds', 'held'),
    countColumn('Waits', 'waiting'),
  ];
  return [
    sessions.length > 0
      ? table(columns, sessions, ({ id }) => id)
      : quiet(state.after ? 'No sessions are left on this page. See the earlier pages.' : 'No sessions.'),
    h('p.more.buttons', pageButtons(next)),
  ];
}
