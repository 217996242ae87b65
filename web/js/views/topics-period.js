// The period of a topic's history that the chart, the list, export and replay share. The URL holds it.
import { h } from '../dom.js'
import { options } from '../parts/head.js'
import { dateOf, timeField } from '../parts/time-field.js'

/** @import { Page } from '../view.js' */
/** @typedef {{ filter: string, since?: string, from?: string, to?: string }} Selection as the API takes it */

/** The length of each period in hours. @type {Record<string, number>} */
const periods = { hour: 1, day: 24, week: 7 * 24, month: 30 * 24, year: 365 * 24 }

/** @param {URLSearchParams} at */
const periodOf = (at) => [...Object.keys(periods), 'custom'].find((it) => it === at.get('period')) ?? 'month'

/** @param {string} topic @param {URLSearchParams} at @returns {Selection} */
export function selectionOf(topic, at) {
  const period = periodOf(at)
  if (period !== 'custom') return { filter: topic, since: `${periods[period]}h` }
  const from = dateOf(at.get('from')) ?? new Date(0)
  const last = dateOf(at.get('to')) // this second belongs to the period
  return {
    filter: topic,
    from: from.toISOString(),
    to: last && new Date(last.getTime() + 1000).toISOString(),
  }
}

/** Whether a custom period ends before it starts. @param {URLSearchParams} at */
export function isReversed(at) {
  const [from, to] = [dateOf(at.get('from')), dateOf(at.get('to'))]
  return periodOf(at) === 'custom' && from !== undefined && to !== undefined && to < from
}

/** The period as the end of a sentence: "in the last day". @param {URLSearchParams} at */
export function periodInWords(at) {
  const period = periodOf(at)
  if (period !== 'custom') return `in the last ${period}`
  /** @param {string} word @param {Date | undefined} date */
  const limit = (word, date) =>
    date ? `${word} ${date.toLocaleString('en-GB', { dateStyle: 'medium', timeStyle: 'medium' })}` : ''
  return `${limit('from', dateOf(at.get('from')))} ${limit('until', dateOf(at.get('to')))}`.trim() || 'in all'
}

/**
 * @param {boolean} hasLive whether there is a live chart to choose
 * @param {boolean} isLive whether it is shown
 * @param {Page} page
 */
export function periodChoice(hasLive, isLive, page) {
  const current = periodOf(page.at)
  /** @param {string} period */
  function choose(period) {
    const seconds = Math.floor(page.now.getTime() / 1000) - 3600 * periods[current]
    const from = period === 'custom' ? new Date(seconds * 1000).toISOString() : ''
    page.choose({ period, from, to: '', cursor: '' })
  }
  const error = isReversed(page.at) && 'The end is before the start.'
  const choices = [...(hasLive ? ['live'] : []), ...Object.keys(periods), 'custom']
  return [
    h('div.tools', options('Period', isLive ? 'live' : current, choices, choose)),
    current === 'custom' &&
      h(
        'div.range',
        { key: 'range' },
        timeField('From', 'from', page),
        timeField('Until', 'to', page, { isEnd: true, error }),
      ),
  ]
}
