// The navigation: the rail of destinations, and the tabs of the current destination.
import { h, svg } from './dom.js'
import { count } from './format.js'
import { logo } from './parts/logo.js'

/** @import { destinations } from './destinations.js' */
/** @import { Content } from './dom.js' */
/** @typedef {ReturnType<typeof destinations>[number]} Entry */

/**
 * @param {Entry[]} entries
 * @param {number} problems the number beside Now
 * @param {Content} foot
 */
export const rail = (entries, problems, foot) =>
  h(
    'nav.rail',
    { ariaLabel: 'Views', key: 'rail' },
    h('a.skip', { href: '#main', click: skip }, 'Skip to content'),
    h('a.brand', { href: '#/now' }, logo(), 'Myelin'),
    h(
      'ul',
      entries.map((it) => entry(it, it.first === 'now' ? problems : 0)),
    ),
    h('div.foot', foot),
  )

/** @param {Entry} it @param {number} problems */
const entry = ({ label, icon, first, current }, problems) =>
  h(
    'li',
    { key: label },
    h(
      'a',
      { href: `#/${first}`, 'aria-current': current ? 'page' : undefined },
      svg('svg', { viewBox: '0 0 16 16', class: 'shape', 'aria-hidden': 'true' }, svg('path', { d: icon })),
      label,
      problems > 0 &&
        h('span.count', count(problems), h('span.unseen', problems === 1 ? ' problem' : ' problems')),
    ),
  )

/** @param {Event} event */
function skip(event) {
  event.preventDefault()
  document.getElementById('main')?.focus()
}

/**
 * The title of the destination and its tabs, if the open view is one of them.
 *
 * @param {Entry[]} entries
 * @param {string} open
 */
export function tabs(entries, open) {
  const { label, tabs } = entries.find((it) => it.tabs) ?? {}
  if (!tabs) return null
  const link = (/** @type {[string, string]} */ [view, text]) =>
    h('a', { key: view, href: `#/${view}`, 'aria-current': view === open ? 'page' : undefined }, text)
  return h(
    'header.destination',
    { key: 'destination' },
    h('h1', label),
    tabs.length > 1 && h('nav.tabs', { ariaLabel: label }, tabs.map(link)),
  )
}
