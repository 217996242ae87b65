// State indicators. Each conveys its state first by shape, then by a word, and only last by colour.
import { h, svg } from '../dom.js'

/** @typedef {'ok' | 'failing' | 'warning' | 'silent' | 'offline' | 'maintenance'} State */

/**
 * The word and icon of each state. Icons use strokes, so that one CSS rule colours them.
 *
 * @type {Record<State, { word: string, path: string, filled?: boolean }>}
 */
const states = {
  ok: { word: 'works', path: 'M8 5a3 3 0 1 0 0 6a3 3 0 1 0 0-6z', filled: true },
  failing: { word: 'fails', path: 'M2 2h12v12H2zM5.3 5.3l5.4 5.4M10.7 5.3l-5.4 5.4' },
  warning: { word: 'warning', path: 'M8 2L14.5 13.5H1.5zM8 6.5v3M8 11.4v.6' },
  silent: {
    word: 'silent',
    path: 'M8 2a6 6 0 0 1 5.2 3M14 8a6 6 0 0 1-3 5.2M8 14a6 6 0 0 1-5.2-3M2 8a6 6 0 0 1 3-5.2',
  },
  offline: { word: 'offline', path: 'M8 4.8a3.2 3.2 0 1 0 0 6.4a3.2 3.2 0 1 0 0-6.4z' },
  maintenance: { word: 'maintenance', path: 'M5.5 3.5v9M10.5 3.5v9' },
}

/** @param {State} which */
export const shape = (which) =>
  svg(
    'svg',
    {
      viewBox: '0 0 16 16',
      class: `shape ${which} ${states[which].filled ? 'filled' : ''}`,
      'aria-hidden': 'true',
    },
    svg('path', { d: states[which].path }),
  )

/**
 * A state's icon followed by a label, by default the state's own word.
 *
 * @param {State} which
 * @param {string} [word]
 */
export const state = (which, word = states[which].word) =>
  h('span.state', { class: which }, shape(which), word)

/** A state's icon alone, with a label only for screen readers. @param {State} which */
export const mark = (which) =>
  h('span.state.alone', { class: which }, shape(which), h('span.unseen', `${states[which].word} `))

/** @type {Record<string, State>} */
const ofAPI = { ok: 'ok', failing: 'failing', alert: 'warning', paused: 'maintenance' }

/** Maps a state name from the API to a display state. @param {string} name @param {string} [severity] of its alert */
export const stateOf = (name, severity) =>
  name === 'alert' && severity === 'critical' ? 'failing' : (ofAPI[name] ?? 'silent')
