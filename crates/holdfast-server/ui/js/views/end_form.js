// The form that ends a hold or a wait.

import { holdConsequences, waitConsequences } from '../consequences.js';
import { byId, foreign, h, INVISIBLE, show, t } from '../dom.js';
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

/** The form as a call. The fields of the body and the options of the command have the same names. */
export function endingCall() {
  const { name, fence, owner } = state.ending;
  const by = state.rights?.caller ? '' : byId('by').value.trim();
  const body = { ...(fence ? { fence } : { owner }), reason: byId('reason').value.trim(), ...(by && { by }) };
  return { verb: fence ? 'force-release' : 'force-leave', name, body };
}

export function endingCommand() {
  const { verb, name, body } = endingCall();
  const option = ([flag, value]) => `--${flag}${String(value).startsWith('-') ? '=' : ' '}${shellWord(String(value))}`;
  const options = Object.entries({ ...body, endpoints: state.node }).map(option);
  const words = name.startsWith('-') ? [...options, '--', shellWord(name)] : [shellWord(name), ...options];
  return ['holdfast', verb, ...words].join(' ');
}

/** What the form would do now; null if its hold or wait is over. */
function endingConsequences() {
  const { ending: { fence, owner }, detail } = state;
  const holder = detail?.lock?.holders.find((candidate) => candidate.fence === fence);
  if (holder) return holdConsequences(detail.lock, holder, elapsed(detail));
  const isWaiting = !fence && detail?.lock?.queue.some((waiter) => waiter.owner === owner);
  return isWaiting ? waitConsequences(detail.lock, owner, elapsed(detail)) : null;
}

export function renderEnding() {
  const { name, fence, owner, isSending } = state.ending;
  const kind = fence ? 'hold' : 'wait';
  const consequences = endingConsequences();
  show('end-title', t`End the ${kind} of ${foreign(owner)} ${fence ? 'on' : 'for'} ${foreign(name)}?`);
  show('end-consequences',
    !isLive() && h('p.banner.warn', 'The page is not current. The queue may have changed.'),
    consequences
      ? h('ul', consequences.filter(Boolean).map((line) => h('li', line)))
      : h('p.banner.warn', { role: 'alert' }, `This ${kind} has already ended.`));
  show('command', endingCommand());
  show('end-copy', copyButton('command'));
  show('end-confirm', `End the ${kind}`);
  byId('end-confirm').disabled = isSending || !consequences;
  byId('by-field').hidden = Boolean(state.rights?.caller);
}
