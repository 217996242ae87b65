// The broker's figures over time.
import '../charts/spark.js'
import { get } from '../api.js'
import { h } from '../dom.js'
import { brief, count, ms, rate } from '../format.js'
import { options } from '../parts/head.js'

/** @import { Answer } from '../api.js' */
/** @import { Page } from '../view.js' */

/** Periods of the broker's figures, as the API writes them. @type {Record<string, string>} */
const periods = { 'last hour': '1h', '24 hours': '24h', '30 days': '30d' }

/** @param {URLSearchParams} at */
const periodOf = (at) =>
  Object.hasOwn(periods, at.get('period') ?? '') ? String(at.get('period')) : 'last hour'

/** @param {URLSearchParams} at */
export const loadQuery = (at) => get('/history', { back: periods[periodOf(at)] })

/** @param {Answer<'/history'>} history @param {Page} page */
export function load(history, page) {
  const period = periodOf(page.at)
  const reasons = Object.entries(history.dropped_by ?? {}).sort((a, b) => b[1] - a[1])
  const lost = history.dropped.past.reduce((sum, n) => sum + Math.max(0, n), 0)
  return h(
    'section.load',
    h(
      'div.bar',
      h('h2', 'Load'),
      options('Period', period, Object.keys(periods), (value) =>
        page.choose({ period: value === 'last hour' ? undefined : value }),
      ),
    ),
    h(
      'dl',
      figure('Clients', history.clients, count),
      figure('Messages received', history.received, rate),
      figure('Messages sent', history.sent, rate),
      [history.waiting.now, ...history.waiting.past].some((n) => n > 0) &&
        figure('Waiting messages', history.waiting, brief),
      lost > 0 && figure('Dropped messages', { ...history.dropped, now: lost }, brief, true),
      figure('Disk, 95th percentile', history.storage_ms, ms),
    ),
    reasons.length > 0 &&
      h(
        'p.soft',
        'Dropped since startup: ',
        reasons.map(([reason, n]) => `${brief(n)} ${reason.replaceAll('_', ' ')}`).join(', '),
        '.',
      ),
  )
}

/**
 * @param {string} label
 * @param {{ now: number, past: number[] }} line -1: not measured
 * @param {(n: number) => string} format
 */
const figure = (label, { now, past }, format, bad = false) =>
  h(
    'div',
    { key: label, class: bad ? 'bad' : '' },
    h('dt', label),
    h('dd', h('b', now < 0 ? '–' : format(now))),
    h(
      'dd',
      h('m-spark', {
        data: { values: past.map((n) => (n < 0 ? NaN : n)), bad },
        ariaLabel: `${label} over time`,
      }),
    ),
  )
