import '../charts/heat.js'
import '../charts/marks.js'
import '../charts/series.js'
import '../charts/sheet.js'
import { address, between, get, ifExists, later, maybe, send } from '../api.js'
import { stepFor, times } from '../charts/scale.js'
import { slotsOf, spanOf, spans, wholeDay } from '../charts/timeline.js'
import { byOrder, colorOf } from '../charts/waterfall.js'
import { concernQueries } from '../concerns.js'
import { h } from '../dom.js'
import { age, asSentence, count, moment, ms, name, percent, plural, span } from '../format.js'
import { button, checkbox, linkButton } from '../parts/controls.js'
import { dialog } from '../parts/dialog.js'
import { download } from '../parts/download.js'
import { head, options, section } from '../parts/head.js'
import { deviceAddress, toProbes } from '../parts/links.js'
import { isBell, isRule, noteTitles, probeTitle, realName, watchesDevices } from '../parts/probe-name.js'
import { runNow, withoutClass, works } from '../parts/run-now.js'
import { silence, silenceNotes } from '../parts/silence.js'
import { mark, state, stateOf } from '../parts/state.js'
import { plainTable, tableRow } from '../parts/table.js'
import { exact, time } from '../parts/time.js'
import { view } from '../view.js'
import { lateDevices, lateQuery } from './probe-late.js'
import { checkedDevices, valuesQueries } from './probe-rule-values.js'
import { earlierMatches, matchedQuery, rule } from './probe-rule.js'
import { absentProbe, statusSwitch, storedActions } from './probe-stored.js'
import { failureOf, outcome, reason, runDetails } from './run.js'

/** @import { Answer } from '../api.js' */
/** @import { Content } from '../dom.js' */
/** @import { Outcome } from '../parts/run-now.js' */
/** @import { Page } from '../view.js' */
/** @typedef {Answer<'/monitor/probes/{probe}'>} Probe */
/** @typedef {Answer<'/monitor/timeline'>} Timeline */
/** @typedef {Answer<'/monitor/summary'>['items'][number]} PeriodFigure */
/** @typedef {{ size: string, label: Content, chart: Content, name: string, now?: string, place?: string, read: (i: number) => string }} Row */

const hour = 3600e3
/** @type {Record<string, number>} */
const periods = {
  ...Object.fromEntries(spans.map((it) => [it.label, it.minutes * 60e3])),
  '7 d': 168 * hour,
  '30 d': 720 * hour,
}
const alwaysOffered = ['1 h', '3 h', '24 h', '7 d', '30 d']
const mostLines = 4

/**
 * The period in the address: the last hours, or a part that was chosen in the charts. If there is none, it is the last
 * day, or the part of it that has results.
 *
 * @param {URLSearchParams} at
 * @param {{ usual?: string }} memory
 */
function periodOf(at, { usual = wholeDay.label }) {
  const [from, to] = [Date.parse(at.get('from') ?? ''), Date.parse(at.get('to') ?? '')]
  if (from < to)
    return { chosen: '', long: to - from, limits: between(from, to), before: between(2 * from - to, from) }
  const wanted = at.get('period') ?? usual
  const chosen = Object.hasOwn(periods, wanted) ? wanted : usual
  const minutes = periods[chosen] / 60e3
  return {
    chosen,
    long: periods[chosen],
    limits: { back: `${minutes}m` },
    before: { back: `${2 * minutes}m`, until: `${minutes}m` },
  }
}

export default view({
  title: 'Probe',
  style: ['run', 'probe'],
  needs(at, memory) {
    const probe = at.get('probe') ?? ''
    const { long, limits, before } = periodOf(at, memory)
    const step = stepFor(long)
    return {
      it: ifExists(get('/monitor/probes/{probe}', { probe })),
      stored: later(get('/monitor/stored-probes')),
      summary: maybe(get('/monitor/summary', { probe })),
      day: get('/monitor/timeline', { probe, back: '24h', step: wholeDay.step }),
      all: get('/monitor/timeline', { probe, ...limits, step, durations: true, phases: true, spread: true }),
      places: get('/monitor/timeline', { probe, ...limits, step, by: 'location', durations: true }),
      runs: maybe(get('/monitor/runs', { probe, limit: 8 })),
      events: maybe(get('/monitor/events', { probe, limit: 6 })),
      silences: maybe(get('/monitor/silences', { probe })),
      ...(memory.isRule === true && {
        problems: concernQueries.problems,
        matched: matchedQuery(probe, at),
        ...valuesQueries(probe, at),
      }),
      ...(memory.isBell === true && { watched: maybe(get('/devices', { probe, flat: true, limit: 1 })) }),
      ...(memory.hasDevices === true && { late: lateQuery(probe, at) }),
      ...(at.has('compare') && {
        past: maybe(get('/monitor/timeline', { probe, ...before, step, durations: true })),
      }),
    }
  },
  draw(answers, page) {
    const { it, summary, day, all, places, runs, events, past, late, problems, stored, watched } = answers
    const silenced = silenceNotes(answers.silences?.items ?? [], page)
    const probe = page.at.get('probe') ?? ''
    const own = stored?.items.find((one) => one.probe === probe)
    if (!it)
      return [
        absentProbe(probe, own, page),
        h(
          'div.beside',
          runs?.items.length ? lastRuns(runs.items, false, page) : null,
          events?.items.length ? eventList(events.items, false, page) : null,
        ),
      ]
    noteTitles([it])
    const hasDevices = watchesDevices(it.kind)
    const kinds = { hasDevices, isRule: isRule(it), isBell: page.has('broker') && isBell(it) }
    if (Object.entries(kinds).some(([key, value]) => value !== Boolean(page.memory[key])))
      return void page.remember(kinds)
    if (watched?.items.length) return void location.replace(deviceAddress(page, watched.items[0].id))
    if (isRule(it)) {
      const problem = problems?.items.find((one) => one.probe === it.probe)
      return (
        problems && [
          rule(it, problem, own, silenced, page),
          checkedDevices(it.probe, answers.values, problem?.severity, page),
          earlierMatches(answers.matched, page),
        ]
      )
    }
    const usual = spanOf(day, slotsOf(day.groups[0], day.steps), page.now).label
    if (usual !== (page.memory.usual ?? wholeDay.label)) return void page.remember({ usual })
    const { chosen } = periodOf(page.at, page.memory)
    const offered = Object.keys(periods).filter((one) => [...alwaysOffered, usual, chosen].includes(one))
    const bad = it.places.find((place) => place.state === 'failing')
    const cause = bad?.message && withoutClass(bad.message)
    const ran = page.memory.ran?.probe === it.probe && page.memory.ran
    const compare = () => page.choose({ compare: page.at.has('compare') ? undefined : 1 })
    return [
      head(probeTitle(it.probe), {
        path: [toProbes(page)],
        lead: lead(it, page),
        actions: [actions(it, page), storedActions(own, page)],
      }),
      realName(it.probe, 'In alerts and commands, this probe'),
      silenced,
      statusSwitch(own, page),
      it.description && h('p.name', name(it.description, 500)),
      cause &&
        cause !== ran.shown?.run?.message &&
        reason({ class: 'failed', message: cause, hint: bad.hint }),
      ran && justRan(page),
      figures(summary?.items ?? [], !hasDevices),
      lateDevices(late, page),
      h(
        'div.bar',
        h('h2', 'What happened'),
        h(
          'div.choices',
          checkbox(
            'Compare with previous period',
            { checked: page.at.has('compare'), change: compare },
            'choice',
          ),
          options('Period', chosen, offered, (period) =>
            page.choose({ period, from: undefined, to: undefined }),
          ),
        ),
      ),
      recorder(it, all, places, past, page),
      h(
        'div.beside',
        !hasDevices && lastRuns(runs?.items ?? [], it.places.length > 1, page),
        !hasDevices && failures(summary?.items ?? []),
        eventList(events?.items ?? [], it.places.length > 1, page),
      ),
    ]
  },
})

/** @param {Probe} it @param {Page} page */
function lead(it, page) {
  const which = it.maintained ? 'maintenance' : stateOf(it.state)
  const since = it.places
    .filter((place) => place.state === it.state && place.since)
    .map((place) => Date.parse(place.since ?? ''))
    .sort((a, b) => a - b)[0]
  const words = {
    failing: 'Failing',
    ok: 'Passing',
    stale: 'Last measured',
    new: it.health_reason === 'blind' ? 'No device heard yet' : 'Not run yet',
    paused: 'Paused',
  }
  const word = it.maintained
    ? 'In maintenance'
    : (words[/** @type {keyof typeof words} */ (it.state)] ?? it.state)
  const long = it.state !== 'new' && since && age(since, page.now)
  const text =
    !long || it.maintained ? word : it.state === 'stale' ? `${word} ${long} ago` : `${word} for ${long}`
  return [
    state(which, text),
    it.state === 'failing' && since && h('span', 'since ', time(new Date(since), page.now)),
    h('span', it.kind),
    h('code.name', name(it.target)),
    h(
      'span',
      it.cron ? `cron ${it.cron}` : it.interval_ms ? `every ${span(it.interval_ms / 1000)}` : 'no schedule',
    ),
    it.certificate_days !== undefined &&
      h(
        'span',
        { class: it.certificate_days < 14 ? 'warn' : '' },
        `certificate valid for ${plural(it.certificate_days, 'day')}`,
      ),
  ]
}

/** @param {Probe} it @param {Page} page */
function actions(it, page) {
  const { limits } = periodOf(page.at, page.memory)
  const csv = () =>
    download(page, address('/monitor/export', { probe: it.probe, ...limits }), `${it.probe}.csv`)
  return [
    page.may('operate') && [
      button(page.memory.running ? 'Running…' : 'Run now', () => run(it, page), {
        class: 'main',
        disabled: Boolean(page.memory.running),
      }),
      button('Silence…', () => silence(page, { probe: it.probe })),
      button('Exclude runs…', () => exclude(it, page)),
    ],
    button('CSV', csv),
  ]
}

/**
 * Runs the probe at its locations, giving priority to locations where it is failing.
 *
 * @param {Probe} it
 * @param {Page} page
 */
async function run(it, page) {
  page.remember({ running: true })
  const places = it.places.toSorted((a, b) => Number(b.state === 'failing') - Number(a.state === 'failing'))
  const all = await runNow(
    it.probe,
    places.map(({ location }) => location),
  )
  const shown = all.find((one) => !works(one)) ?? all[0]
  page.remember({ running: false, ran: { probe: it.probe, at: page.now, all, shown } })
}

/** The results of "Run now". They are not in the history. @param {Page} page */
function justRan({ memory, remember }) {
  /** @type {{ at: Date, all: Outcome[], shown: Outcome }} */
  const { at, all, shown } = memory.ran
  const show = (/** @type {Outcome} */ it) => remember({ ran: { ...memory.ran, shown: it } })
  return h(
    'section.ran',
    { key: 'ran', ariaLabel: 'Manual run' },
    h(
      'div.bar',
      h('h2', 'Run at ', exact(at)),
      button('Close', () => remember({ ran: undefined })),
    ),
    h(
      'ul.outcomes',
      all.map((it) =>
        h(
          'li',
          { key: it.location },
          all.length > 1
            ? button(name(it.location || 'here', 60), () => show(it), {
                class: 'link name',
                'aria-pressed': String(it === shown),
              })
            : h('b.name', name(it.location || 'here', 60)),
          it.run ? outcome(it.run) : state('silent', 'could not run'),
        ),
      ),
    ),
    shown.problem && reason({ class: 'failed', message: shown.problem.detail, hint: shown.problem.hint }),
    shown.run && runDetails(shown.run),
  )
}

/**
 * Opens a dialog to exclude the runs of the shown period from the availability.
 *
 * @param {Probe} it
 * @param {Page} page
 */
function exclude(it, page) {
  const minute = 60_000 // the statistics have no smaller unit
  const { long, limits } = periodOf(page.at, page.memory)
  const end = 'back' in limits ? page.now.getTime() : Date.parse(limits.to)
  const from = Math.floor((end - long) / minute) * minute
  const to = Math.ceil(end / minute) * minute
  const period = `from ${moment(new Date(from), page.now)} until ${moment(new Date(to), page.now)}`
  dialog({
    title: `Exclude runs of ${probeTitle(it.probe)}`,
    action: 'Exclude',
    danger: true,
    content: () => [
      h('p', `Runs ${period} will no longer count towards availability. You cannot undo this.`),
      h('p.soft', 'They remain in the history. Use this if the monitor itself caused the failures.'),
    ],
    async run() {
      const path = address('/monitor/runs', { probe: it.probe, ...between(from, to) })
      const done = await page.act('DELETE', path)
      if (done) page.say(`${plural(done.runs, 'run')} excluded.`)
      return done !== undefined
    },
  })
}

/** @param {PeriodFigure[]} items @param {boolean} timed whether to show the durations of runs */
function figures(items, timed) {
  const of = (/** @type {string} */ period, /** @type {boolean} */ before) => {
    const it = items.find((x) => x.period === period && x.before === before)
    return it?.runs ? it : undefined
  }
  const names = { '1h': 'Last hour', '24h': '24 hours', '7d': '7 days', '30d': '30 days' }
  /** @param {string} label @param {string | undefined} value @param {string | undefined} then @param {boolean} [worse] */
  const figure = (label, value, then, worse) =>
    h(
      'div',
      { key: label },
      h('dt', label),
      h('dd', h('b', value ?? '–')),
      h(
        'dd',
        { class: worse ? 'warn' : '' },
        !value ? 'not measured' : then === undefined ? ' ' : then === value ? 'unchanged' : `was ${then}`,
      ),
    )
  const [day, dayBefore] = [of('24h', false), of('24h', true)]
  /** @param {string} label @param {'p50' | 'p95' | 'p99'} of */
  const duration = (label, of) =>
    figure(label, day?.[of] ? ms(day[of]) : undefined, dayBefore?.[of] ? ms(dayBefore[of]) : undefined)
  return h(
    'dl.figures',
    Object.entries(names).map(([period, label]) => {
      const [now, then] = [false, true].map((before) => of(period, before)?.availability ?? undefined)
      const worse = now !== undefined && now < (then ?? 100) - 0.05
      const [value, earlier] = [now, then].map((it) => (it === undefined ? undefined : percent(it)))
      return figure(label, value, earlier, worse)
    }),
    timed && [
      duration('Median, 24 hours', 'p50'),
      duration('95th percentile', 'p95'),
      duration('99th percentile', 'p99'),
    ],
  )
}

/**
 * Replaces each 0, which marks a step without a successful run, with a gap.
 *
 * @param {number[] | undefined} values
 * @param {number} steps
 */
const gaps = (values, steps) => Array.from({ length: steps }, (_, i) => values?.[i] || undefined)

/** @param {number | undefined} value */
const timeOr = (value) => (value === undefined ? 'no data' : ms(value))

/**
 * @param {Probe} it
 * @param {Timeline} all
 * @param {Timeline} places
 * @param {Timeline | undefined} past
 * @param {Page} page
 */
function recorder(it, all, places, past, page) {
  const from = Date.parse(all.from)
  const long = all.steps * all.step_ms
  const rows = places.groups.map((group) => runsRow(it, group, places))
  if (all.groups[0]?.p50 && !watchesDevices(it.kind)) {
    rows.push(durationRow(all, past), phasesRow(all), spreadRow(all))
    if (places.groups.length > 1) rows.push(placesRow(places))
  }
  if (!rows.length) return h('p.empty', 'No runs in this period.')
  const zoomed = page.at.has('from')
  return [
    h(
      'm-sheet',
      {
        ariaLabel: 'Charts with a shared time axis. Use the arrow keys to read values.',
        data: { from, step: all.step_ms, steps: all.steps, rows },
        zoom: (/** @type {CustomEvent} */ { detail }) => page.choose(between(detail.from, detail.to)),
        pick(/** @type {CustomEvent} */ { detail: { row, step } }) {
          if (rows[row].place !== undefined)
            openRun(it.probe, rows[row].place, from + step * all.step_ms, all.step_ms, page)
        },
      },
      rows.map((row) => [
        h('div.label', { key: `label ${row.name}` }, row.label),
        h('div.plot', { key: `plot ${row.name}`, class: row.size }, row.chart),
        h('span.value', { key: `value ${row.name}` }),
      ]),
      h(
        'div.axis',
        { key: 'axis', ariaHidden: 'true' },
        times(from, from + long, 7).map(({ share, text }) =>
          h(
            'span',
            {
              '--from': `${(share * 100).toFixed(2)}%`,
              class: share > 0.97 ? 'end' : share < 0.03 ? 'start' : '',
            },
            text,
          ),
        ),
      ),
    ),
    h(
      'p.soft.help',
      zoomed
        ? linkButton('Reset zoom', () => page.choose({ from: undefined, to: undefined }))
        : 'Drag to zoom in. Click a mark to see its run.',
    ),
  ]
}

/** Opens the first failed run of a step, or else its last one. @param {string} probe @param {string} location @param {number} from @param {number} long @param {Page} page */
async function openRun(probe, location, from, long, page) {
  const limits = { probe, location, ...between(from, from + long), limit: 1 }
  for (const failed of [true, false]) {
    const found = await send('GET', address('/monitor/runs', { ...limits, failed })).catch(() => undefined)
    if (found?.items.length) {
      window.location.hash = page.link('run', { key: found.items[0].key })
      return
    }
  }
  page.say('Runs from this time are no longer in the history.')
}

/**
 * The chart row that shows the successes and failures at one location.
 *
 * @param {Probe} it
 * @param {Timeline['groups'][number]} group
 * @param {Timeline} line
 * @returns {Row}
 */
function runsRow(it, group, line) {
  const place = it.places.find(({ location }) => location === group.of)
  const text = line.groups.length > 1 || it.places.length > 1 ? name(group.of || 'here') : 'Runs'
  const slots = slotsOf(group, line.steps)
  return {
    name: text,
    place: group.of,
    size: 'low',
    label: [mark(stateOf(place?.state ?? 'stale')), h('span.name', text)],
    chart: h('m-marks', {
      data: { slots, every: everyOf(line.step_ms) },
      ariaLabel:
        group.availability === null
          ? `${text}: not measured`
          : `${text}: ${percent(group.availability)} of ${plural(group.runs, 'run')} succeeded`,
    }),
    now: group.availability === null ? '' : percent(group.availability),
    read(i) {
      const [ok, failed, excluded, missed] = [group.ok, group.failed, group.excluded, group.missed].map(
        (all) => all?.[i] ?? 0,
      )
      if (failed) return ok ? `${failed} of ${ok + failed} failed` : 'failed'
      return ok ? 'ok' : excluded ? 'not counted' : missed ? 'missed' : 'no run'
    },
  }
}

/** The number of steps between the timeline's scale gaps: ten minutes, an hour or a day. @param {number} step */
const everyOf = (step) => Math.max(1, (step < 5 * 60e3 ? 10 * 60e3 : step < hour ? hour : 24 * hour) / step)

/** @param {Timeline} all @param {Timeline} [past] @returns {Row} */
function durationRow({ groups: [line], steps }, past) {
  const [p50, p95, p99] = [line.p50, line.p95, line.p99].map((values) => gaps(values, steps))
  const before = past && gaps(past.groups[0]?.p50, steps)
  return {
    name: 'Duration',
    size: 'high',
    label: [
      h('b', 'Run duration'),
      key([
        ['data', 'median'],
        ['data s95', 'p95'],
        ['data s99', 'p99'],
        ...(before ? [['before', 'previous median']] : []),
      ]),
    ],
    chart: h('m-series', {
      data: {
        bands: [
          { low: p50, high: p95, strength: 0.32 },
          { low: p95, high: p99, strength: 0.14 },
        ],
        lines: [
          { values: p50, color: 'data' },
          ...(before ? [{ values: before, color: 'ink-2', dashed: true }] : []),
        ],
        format: ms,
      },
      ariaLabel: 'Median, 95th and 99th percentile of the duration',
    }),
    read: (i) => (p95[i] === undefined ? 'no data' : `${timeOr(p50[i])}, p95 ${timeOr(p95[i])}`),
  }
}

/**
 * The chart row of stacked phase durations, which add up to the duration of a run. Delivery overlaps the publisher's
 * wait for its acknowledgement, so only the remainder of the delivery is stacked. Disconnecting does not count.
 *
 * @param {Timeline} all
 * @returns {Row}
 */
function phasesRow({ groups: [line], steps }) {
  const medians = line.phases_ms ?? {}
  const phases = Object.keys(medians)
    .filter((phase) => phase !== 'disconnect')
    .sort(byOrder)
  const rest = (/** @type {string} */ phase) =>
    phase === 'delivery' || phase === 'response'
      ? medians[phase].map((value, i) => Math.max(0, value - (medians.publish?.[i] ?? 0)))
      : medians[phase]
  return {
    name: 'Phases',
    size: 'high',
    label: [h('b', 'Phases'), key([...phases].reverse().map((phase) => [colorOf(phase), phase]))],
    chart: h('m-series', {
      data: {
        stack: phases.map((phase) => ({ values: gaps(rest(phase), steps), color: colorOf(phase) })),
        format: ms,
      },
      ariaLabel: `Median duration of each phase: ${phases.join(', ')}`,
    }),
    read(i) {
      const slowest = phases.reduce((a, b) => (medians[b][i] > medians[a][i] ? b : a), phases[0])
      return medians[slowest]?.[i] ? `${slowest} ${ms(medians[slowest][i])}` : 'no data'
    },
  }
}

/** @param {Timeline} all @returns {Row} */
const spreadRow = ({ groups: [line], spread_ms: limits = [] }) => ({
  name: 'Spread',
  size: 'middle',
  label: [h('b', 'Spread'), h('small', 'stronger: more runs')],
  chart: h('m-heat', {
    data: { columns: line.spread ?? [], limits, format: ms },
    ariaLabel: 'Distribution of run durations',
  }),
  read(i) {
    const runs = (line.spread?.[i] ?? []).reduce((sum, n) => sum + n, 0)
    return runs ? `${plural(runs, 'run')}` : 'no run'
  },
})

const lineColors = ['publish', 'tls', 'connect', 'dns']

/**
 * The chart row with the median duration at each of the slowest locations.
 *
 * @param {Timeline} places
 * @returns {Row}
 */
export function placesRow({ groups, steps }) {
  /** The median of the steps that have a duration. @param {number[]} [all] */
  const middle = (all = []) => {
    const measured = all.filter((v) => v > 0).sort((a, b) => a - b)
    return measured[measured.length >> 1] ?? 0
  }
  const shown = groups
    .filter((group) => group.p50)
    .sort((a, b) => middle(b.p50) - middle(a.p50))
    .slice(0, mostLines)
  const lines = shown.map((group, i) => ({ values: gaps(group.p50, steps), color: lineColors[i] }))
  return {
    name: 'By location',
    size: 'high',
    label: [
      h('b', 'Median by location'),
      key(shown.map((group, i) => [lineColors[i], name(group.of || 'here', 30)])),
    ],
    chart: h('m-series', { data: { lines, format: ms }, ariaLabel: 'Median duration at each location' }),
    read(i) {
      const values = lines.map(({ values }) => values[i]).filter((v) => v !== undefined)
      return values.length ? `${ms(Math.min(...values))} to ${ms(Math.max(...values))}` : 'no data'
    },
  }
}

/** @param {string[][]} entries colour and text */
const key = (entries) =>
  h(
    'small.key',
    entries.map(([color, text]) => h('span.name', { key: text }, h('i', { class: color }), text)),
  )

/** @param {Answer<'/monitor/runs'>['items']} items @param {boolean} located whether to name the locations @param {Page} page */
const lastRuns = (items, located, page) =>
  section(
    'Recent runs',
    items.length === 0 && h('p.soft', 'No runs yet.'),
    plainTable(items, (it) =>
      tableRow(
        { key: it.key },
        [
          mark(it.class === 'ok' ? 'ok' : it.class === 'missed' ? 'silent' : 'failing'),
          h('a', { href: page.link('run', { key: it.key }) }, exact(it.scheduled)),
        ],
        located && h('td.name', name(it.location, 30)),
        h(
          'td.number.wraps',
          it.class === 'ok' ? ms(it.total_ms) : it.class === 'missed' ? 'missed' : failureOf(it),
        ),
      ),
    ),
  )

/** @param {PeriodFigure[]} items */
function failures(items) {
  const classes = Object.entries(items.find((it) => it.period === '30d' && !it.before)?.by_class ?? {}).sort(
    (a, b) => b[1] - a[1],
  )
  return section(
    'Failures in 30 days',
    classes.length === 0 && h('p.soft', 'No runs failed.'),
    plainTable(classes, ([text, runs]) =>
      tableRow(
        { key: text },
        failureOf({ class: text }),
        h('td.share', h('i', { '--long': `${(runs / classes[0][1]) * 100}%` })),
        h('td.number', count(runs)),
      ),
    ),
  )
}

/** @type {Record<string, import('../parts/state.js').State>} */
const eventStates = {
  failing: 'failing',
  ok: 'ok',
  resolved: 'ok',
  began: 'maintenance',
  ended: 'maintenance',
  failed: 'warning',
  'given up': 'warning',
}

/**
 * An event as a sentence. The stored text of an alert has its summary and then its cause, which may repeat the summary.
 *
 * @param {Answer<'/monitor/events'>['items'][number]} it
 */
function eventText({ kind, state, probe, alert, notifiers = [], text }) {
  if (state === 'delivered')
    return name(`A notification was sent to ${notifiers.join(', ')}: ${text.split(':', 1)[0]}.`)
  const once = withoutClass(text.slice(0, 1000)).replace(/: (.+?)(?:\.\.\.|…)?; (?=\1)/, ': ')
  const subject = `${probe} (${alert})`
  if (kind !== 'alert' || !once.startsWith(subject)) return asSentence(name(once, 300))
  const verb = state === 'firing' ? 'fired' : state === 'changed' ? state : `was ${state}`
  return name(`The alert “${alert}” ${verb}${once.slice(subject.length)}.`, 300)
}

/** @param {Answer<'/monitor/events'>['items']} items @param {boolean} located whether to name the locations @param {Page} page */
const eventList = (items, located, page) =>
  section(
    'Events',
    items.length === 0 && h('p.soft', 'No events yet.'),
    h(
      'ol.events',
      items.map((it) =>
        h(
          'li',
          { key: `${it.time} ${it.kind} ${it.state} ${it.location} ${it.text}` },
          time(it.time, page.now),
          mark(it.state === 'firing' ? stateOf('alert', it.severity) : (eventStates[it.state] ?? 'silent')),
          h('span.name', located && it.location && h('b', `${name(it.location, 40)}: `), eventText(it)),
        ),
      ),
    ),
  )
