// Shows what the devices in trouble have in common, which may point to a shared cause.
import { h } from '../dom.js'
import { count, moment, name } from '../format.js'
import { linkButton } from '../parts/controls.js'
import { time } from '../parts/time.js'

/** @import { Answer } from '../api.js' */
/** @import { Content } from '../dom.js' */
/** @import { Page } from '../view.js' */
/** @typedef {NonNullable<Answer<'/devices'>['common']>} Common */

/** @type {Record<string, string>} */
const verbs = {
  attribute: 'have',
  role: 'have the role',
  location: 'are heard at',
  broker: 'use',
  topic: 'publish under',
  network: 'are on network',
  user: 'log in as',
}

/** @param {Answer<'/devices'>} list @param {Page} page @param {(params: Record<string, string>) => void} show */
export function inCommon({ common, outage }, page, show) {
  const shared = common
    ? [...traits(common), ...(common.from ? [['most went offline ', when(common, page)]] : [])]
    : []
  const { from, to } = outage ?? {}
  const told = shared.length > 0 && common?.from && common.count === outage?.count
  return [
    common &&
      shared.length > 0 &&
      h(
        'p.common',
        { key: 'common' },
        h('b', `Of the ${count(common.count)} that need attention, `),
        sentence(shared),
      ),
    outage &&
      from &&
      to &&
      !told &&
      h(
        'p.common',
        { key: 'outage' },
        h('b', `${count(outage.count)} devices went offline together`),
        ' ',
        when(outage, page),
        outage.traits?.length ? [': ', sentence(traits(outage))] : '.',
        ' ',
        page.at.get('from') !== from && linkButton('Show devices', () => show({ from, to })),
      ),
  ]
}

/** @param {Common} it @returns {Content[]} */
const traits = (it) =>
  (it.traits ?? []).map(({ kind, value, percent, others_percent: others }) => [
    `${percent === 100 ? 'all' : count(Math.round((percent / 100) * it.count))} ${verbs[kind] ?? kind} `,
    h('code.name', name(value, 100)),
    others ? h('span.soft', ` (as do ${count(others)} % of the others)`) : '',
  ])

/** @param {{ from?: string, to?: string }} it @param {Page} page */
export const when = ({ from = '', to = from }, { now }) =>
  moment(new Date(from), now) === moment(new Date(to), now)
    ? ['at ', time(from, now)]
    : ['between ', time(from, now), ' and ', time(to, now)]

/** @param {Content[]} clauses */
const sentence = (clauses) => [
  clauses.map((it, i) => [i > 0 && (i < clauses.length - 1 ? ', ' : ', and '), it]),
  '.',
]
