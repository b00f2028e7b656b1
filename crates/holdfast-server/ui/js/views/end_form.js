// The form that ends a hold, a wait, a session, or all that an owner has.

import { byId, foreign, h, INVISIBLE, show } from '../dom.js';
import { ENDINGS } from '../endings.js';
import { elapsed, isLive, state } from '../state.js';
import { copyButton } from './controls.js';

/** Quotes a word for sh, bash, zsh and fish. Invisible characters are spelled out, so the command is what it looks like. */
function shellWord(text) {
  if (/^[\w/.:-]+$/.test(text)) return text;
  const octal = (character) => [...new TextEncoder().encode(character)].map((byte) => `\\${byte.toString(8)}`).join('');
  // Backslashes go outside the quotes, because fish reads them as escapes inside.
  const escaped = text.replace(/['\\]/g, (character) => `'\\${character}'`);
  return `'${escaped.replace(INVISIBLE, (character) => `'"$(printf '${octal(character)}')"'`)}'`;
}

/** The request that the form would send. */
export function endingCall() {
  const call = ENDINGS[state.ending.kind].call(state.ending);
  const by = state.permissions?.caller ? '' : byId('by').value.trim();
  return { query: {}, ...call, body: { ...call.body, reason: byId('reason').value.trim(), ...(by && { by }) } };
}

export function endingCommand() {
  const [verb, name, fieldOfName] = ENDINGS[state.ending.kind].command(state.ending);
  const option = ([field, value]) =>
    `--${field.replace('_', '-')}${String(value).startsWith('-') ? '=' : ' '}${shellWord(String(value))}`;
  const fields = Object.entries({ ...endingCall().body, endpoints: state.node });
  const options = fields.filter(([field]) => field !== fieldOfName).map(option);
  const words = name.startsWith('-') ? [...options, '--', shellWord(name)] : [shellWord(name), ...options];
  return ['holdfast', verb, ...words].join(' ');
}

export function renderEnding() {
  const { ending, detail } = state;
  const kind = ENDINGS[ending.kind];
  const consequences = detail && kind.consequences(ending, detail, elapsed(detail));
  const noun = kind.noun(ending, detail ?? {});
  show('end-title', kind.title(ending, noun));
  show(
    'end-consequences',
    !isLive() && h('p.banner.warn', 'The console is out of date. The locks may have changed.'),
    consequences
      ? h(
          'ul',
          consequences.filter(Boolean).map((line) => h('li', line)),
        )
      : h('p.banner.warn', { role: 'alert' }, 'This has already ended.'),
  );
  const { error } = ending;
  show('end-error', error && foreign(error.text), error?.isUnconfirmed && consequences && ' You can retry it.');
  show('command', endingCommand());
  show('end-copy', copyButton('command'));
  show('end-confirm', `End ${noun}`);
  byId('end-cancel').disabled = ending.isSending;
  byId('end-confirm').disabled = ending.isSending || !consequences;
  byId('by-field').hidden = Boolean(state.permissions?.caller);
}
