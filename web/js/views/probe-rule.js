// The page of a rule on a value: its state, and its events.
import { get, maybe } from '../api.js'
import { h } from '../dom.js'
import { asSentence, name, plural } from '../format.js'
import { button } from '../parts/controls.js'
import { head, section } from '../parts/head.js'
import { toProbes } from '../parts/links.js'
import { removeRule, someMatches } from '../parts/match.js'
import { pager } from '../parts/pager.js'
import { probeTitle, realName } from '../parts/probe-name.js'
import { told } from '../parts/problem.js'
import { silenceRule } from '../parts/silence.js'
import { mark, state, stateOf } from '../parts/state.js'
import { time } from '../parts/time.js'
import { editProbe, statusSwitch } from './probe-stored.js'

/** @import { Answer } from '../api.js' */
/** @import { Problem } from '../concerns.js' */
/** @import { Content } from '../dom.js' */
/** @import { Page } from '../view.js' */
/** @typedef {Answer<'/monitor/stored-probes'>['items'][number]} Stored */

/** @type {Record<string, string>} */
const doubts = {
  'not run': 'Not run yet',
  blind: 'No value seen yet',
  stale: 'Not running',
  paused: 'Paused',
}

/**
 * @param {{ health: string, health_reason?: string, matching?: number }} rule
 * @param {Problem | undefined} problem
 */
export function ruleState({ health, health_reason: doubt = '', matching = 0 }, problem) {
  if (health === 'alerting')
    return state(stateOf('alert', problem?.severity), `Alert for ${plural(matching, 'device')}`)
  if (health === 'fine') return state('ok', 'No alert')
  return doubt === 'cannot check' ? state('failing', 'Not working') : state('silent', doubts[doubt])
}

/**
 * @param {Answer<'/monitor/probes/{probe}'>} it
 * @param {Problem | undefined} problem
 * @param {Stored | undefined} stored
 * @param {Content} silenced
 * @param {Page} page
 */
export function rule(it, problem, stored, silenced, page) {
  const leave = () => (location.hash = page.link('probes'))
  const effect = 'The rule will no longer raise alerts for any device.'
  const cause = problem && (problem.matches ? it.problem : problem.cause)
  return [
    head(probeTitle(it.probe), {
      path: [toProbes(page)],
      lead: [
        ruleState(it, problem),
        h('code.name', name(it.subscribe ?? '')),
        it.checked ? h('span', `${plural(it.checked, 'device')} checked`) : null,
      ],
      actions: [
        page.may('operate') && button('Silence…', () => silenceRule(page, it.probe)),
        editProbe(stored, page),
        stored && removeRule(stored, effect, page, leave, button),
      ],
    }),
    realName(it.probe, 'In commands, this rule'),
    silenced,
    stored?.public && statusSwitch(stored, page),
    cause && h('p.reason.name', asSentence(name(cause, 400))),
    problem?.matches &&
      h('p.matches', someMatches(problem.matches, problem.matching ?? 0, page), told(problem, page)),
  ]
}

/** @param {string} probe @param {URLSearchParams} at */
export const matchedQuery = (probe, at) =>
  maybe(get('/monitor/events', { probe, kind: 'device', limit: 20, cursor: at.get('cursor') }))

/** When matches began and ended. @param {Answer<'/monitor/events'> | undefined} events @param {Page} page */
export function earlierMatches(events, page) {
  if (!events) return null
  const turns = {
    Newest: page.at.has('cursor') && { cursor: '' },
    Older: events.next !== undefined && { cursor: events.next },
  }
  return section(
    'What happened',
    events.items.length === 0 && h('p.soft', 'No match is on record.'),
    h(
      'ol.events',
      events.items.map((it) =>
        h(
          'li',
          time(it.until ?? it.since ?? it.time, page.now),
          mark({ began: stateOf('alert', it.severity), recovered: stateOf('ok') }[it.state] ?? 'silent'),
          h('span.name', name(it.text, 300)),
        ),
      ),
    ),
    pager('events', '', turns, page),
  )
}
