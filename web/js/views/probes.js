import { concernQueries } from '../concerns.js'
import { h } from '../dom.js'
import { asSentence, name, plural } from '../format.js'
import { probeLink, watchLink } from '../parts/links.js'
import { someMatches } from '../parts/match.js'
import { join, listed, probeList, probeQueries } from '../parts/probe-list.js'
import { isBell, isRule, noteTitles } from '../parts/probe-name.js'
import { state } from '../parts/state.js'
import { view } from '../view.js'
import { ruleState } from './probe-rule.js'

/** @import { Problem } from '../concerns.js' */
/** @import { Probe } from '../parts/probe-list.js' */
/** @import { Page } from '../view.js' */

export default view({
  title: 'Probes',
  style: true,
  needs: () => ({
    ...probeQueries(),
    problems: concernQueries.problems,
  }),
  draw({ probes, day, figures, problems }, page) {
    noteTitles(probes?.items)
    const all = join(probes?.items ?? [], day, figures)
    const list = probeList(listed(all, page), page)
    if (!page.has('broker')) return list
    const problemOf = new Map(problems?.items.map((it) => [it.probe, it]))
    const watches = all.filter((it) => isBell(it.places[0]))
    const rules = all.filter((it) => isRule(it.places[0]))
    const troubled = [...watches, ...rules].some((it) => problemOf.has(it.name))
    const alerts = onDevices(watches, rules, problemOf, page)
    return troubled ? [alerts, list] : [list, alerts]
  },
})

/**
 * Lists the watches that have an alert, and all rules. The other watches are only counted.
 *
 * @param {Probe[]} watches
 * @param {Probe[]} rules
 * @param {Map<string, Problem>} problemOf
 * @param {Page} page
 */
function onDevices(watches, rules, problemOf, page) {
  if (!watches.length && !rules.length) return null
  const missing = watches.flatMap((it) => problemOf.get(it.name) ?? [])
  const calm = watches.length - missing.length
  /** @param {Problem} it */
  const watchRow = (it) =>
    h(
      'li',
      { key: it.probe },
      watchLink(page, it),
      state('failing', 'Missing'),
      h('p.soft.name', name(it.cause, 300)),
    )
  /** @param {Probe} it */
  function ruleRow(it) {
    const problem = problemOf.get(it.name)
    const failure = it.places[0].problem
    const why = problem?.matches
      ? [someMatches(problem.matches, problem.matching ?? 0, page), failure && asSentence(name(failure, 300))]
      : name(problem?.cause ?? '', 300)
    return h(
      'li',
      { key: it.name },
      probeLink(page, it.name),
      ruleState(it.places.find(({ health }) => health === 'alerting') ?? it.places[0], problem),
      why && h('p.soft', why),
    )
  }
  const sorted = rules.toSorted((a, b) => +problemOf.has(b.name) - +problemOf.has(a.name))
  return h(
    'section.on-devices',
    { key: 'devices' },
    h('h2', 'Device watches and rules'),
    h('ul', missing.map(watchRow), sorted.map(ruleRow)),
    calm > 0 && h('p.soft', `${plural(calm, 'watch has', 'watches have')} no alert.`),
  )
}
