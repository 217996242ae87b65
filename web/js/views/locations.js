import { get } from '../api.js'
import { h } from '../dom.js'
import { age, count, ms, name, percent } from '../format.js'
import { tabHead } from '../parts/head.js'
import { probeLink } from '../parts/links.js'
import { noteTitles } from '../parts/probe-name.js'
import { withoutClass } from '../parts/run-now.js'
import { mark, state, stateOf } from '../parts/state.js'
import { column, scrolling, tableHead, tableRow } from '../parts/table.js'
import { time } from '../parts/time.js'
import { view } from '../view.js'

/** @import { Answer } from '../api.js' */
/** @import { Page } from '../view.js' */
/** @typedef {Answer<'/monitor/agents'>['items'][number]} Agent */
/** @typedef {Answer<'/monitor/probes'>['items'][number]} Place */

export default view({
  title: 'Locations',
  style: true,
  needs: () => ({ agents: get('/monitor/agents'), probes: get('/monitor/probes') }),
  draw({ agents, probes }, page) {
    noteTitles(probes.items)
    const silent = agents.items.filter((it) => it.state === 'late' || it.state === 'gone')
    const rows = [...Map.groupBy(probes.items, (it) => it.probe)].sort(
      ([, a], [, b]) => failing(b) - failing(a),
    )
    const byLocation = Map.groupBy(probes.items, (it) => it.location)
    /** @param {Agent} it */
    const bad = (it) => failing(byLocation.get(it.location) ?? [])
    // Put locations with problems first, so that they are visible without scrolling.
    const columns = agents.items.toSorted(
      (a, b) => Number(silent.includes(b)) - Number(silent.includes(a)) || bad(b) - bad(a),
    )
    return [
      tabHead(title(agents.items, silent), {
        lead:
          agents.items.length === 1 &&
          'Run myelin monitor with --agent at another location to test the same services from there.',
      }),
      scrolling(
        'Probes by location',
        h(
          'table.rows.matrix',
          tableHead(['Location', ...columns.map((it) => column(name(place(it), 60), 'name'))]),
          h('tbody.about', facts(columns, page)),
          h(
            'tbody',
            rows.map(([probe, row]) => line(probe, row, columns, page)),
          ),
        ),
      ),
    ]
  },
})

/** @param {Agent} it */
const place = (it) => it.location || 'here'

/** @param {Agent[]} all @param {Agent[]} silent */
function title(all, silent) {
  if (silent.length > 3) return `No reports from ${count(silent.length)} of ${count(all.length)} locations`
  if (silent.length) return `No reports from ${silent.map((it) => name(place(it), 60)).join(', ')}`
  if (all.length === 2) return 'Both locations are reporting'
  return all.length === 1 ? 'Probes run at 1 location' : `All ${count(all.length)} locations are reporting`
}

/** @param {Place[]} places */
const failing = (places) => places.filter((it) => it.state === 'failing').length

/** What is known of each location. @param {Agent[]} columns @param {Page} page */
function facts(columns, page) {
  /** @param {string} what @param {(it: Agent) => import('../dom.js').Content} tell */
  const row = (what, tell) =>
    tableRow(
      { key: what },
      what,
      columns.map((it) => h('td', { key: it.location }, tell(it))),
    )
  return [
    row('Last report', (it) => {
      if (it.state === 'here') return 'this monitor'
      const seen = Date.parse(it.seen) + it.offset_ms // it is a time of the agent's clock
      const long = `${age(seen, page.now)} ago`
      return it.state === 'connected' ? long : state('silent', long)
    }),
    row('Runs started', (it) =>
      it.run_rate === undefined
        ? h('span.soft', 'not measured')
        : h('span', { class: it.run_rate < 99 ? 'warn' : '' }, percent(it.run_rate)),
    ),
    columns.some((it) => it.state !== 'here') &&
      row('Clock', (it) => {
        if (it.state === 'here') return ''
        if (!it.uncertainty_ms) return h('span.soft', 'not measured')
        // offset_ms says how far the clock of the hub is ahead.
        const text = it.offset_ms > 0 ? `${ms(it.offset_ms)} behind` : `${ms(-it.offset_ms)} ahead`
        const title = `within ${ms(it.uncertainty_ms)}`
        if (Math.abs(it.offset_ms) <= it.uncertainty_ms) return h('span', { title }, 'right')
        return h('span', { class: Math.abs(it.offset_ms) > 1000 ? 'warn' : '', title }, text)
      }),
    columns.some((it) => it.waiting > 0) &&
      row('Queued results', (it) => (it.waiting ? count(it.waiting) : '')),
  ]
}

/** @param {string} probe @param {Place[]} row @param {Agent[]} columns @param {Page} page */
function line(probe, row, columns, page) {
  const byLocation = new Map(row.map((it) => [it.location, it]))
  return tableRow(
    { key: probe, class: failing(row) ? 'failing' : '' },
    probeLink(page, probe, 60),
    columns.map((it) => {
      const at = byLocation.get(it.location)
      return h(
        'td',
        { key: it.location, title: at?.message ? name(withoutClass(at.message), 400) : undefined },
        cell(at, page),
      )
    }),
  )
}

/** The state of a probe at a location. @param {Place | undefined} at @param {Page} page */
function cell(at, page) {
  if (!at) return h('span.unseen', 'does not run here')
  if (at.state === 'failing')
    return h('span.state.failing', mark('failing'), h('span', 'since ', time(at.since ?? page.now, page.now)))
  if (at.state === 'ok' || at.state === 'stale') return mark(stateOf(at.state))
  return state(stateOf(at.state), at.state === 'new' ? 'no result yet' : at.state)
}
