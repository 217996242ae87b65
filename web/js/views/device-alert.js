// "Alert me when": the watch of a device and the rules that cover it. Also the other probes that hear the device.
import { address } from '../api.js'
import { h } from '../dom.js'
import { asSentence, name, span } from '../format.js'
import { change } from '../parts/access.js'
import { askForReceiver, gatewayRules, storeAlert } from '../parts/alert-me.js'
import { withCode } from '../parts/code.js'
import { select } from '../parts/controls.js'
import { forgetButton, lastHeard } from '../parts/heard.js'
import { probeLink } from '../parts/links.js'
import { forgetMatch, removeRule } from '../parts/match.js'
import { mark, stateOf } from '../parts/state.js'
import { ago } from '../parts/time.js'
import { block } from './device-block.js'

/** @import { Answer } from '../api.js' */
/** @import { Content } from '../dom.js' */
/** @import { Page } from '../view.js' */
/** @import { Device } from './device.js' */
/** @import { Heard } from '../parts/heard.js' */
/** @typedef {NonNullable<Device['rules']>[number]} Rule */

/**
 * What the lines of the section share. `store` stores a watch or a rule, and returns whether that has succeeded.
 *
 * @typedef {{ it: Device, page: Page, store: (what: Record<string, unknown>, isNew: boolean) => Promise<boolean> }} Context
 */

const hour = 3600 // seconds
const limits = [60, 15 * 60, hour, 25 * hour]
const silenceLimits = [15 * 60, hour, 6 * hour, 25 * hour, 50 * hour, 8 * 24 * hour]

/** @param {Device} it @param {Answer<'/monitor/receivers'> | undefined} receivers @param {Page} page */
export function alert(it, receivers, page) {
  if ((it.can_watch || it.can_rule) && !receivers) return null
  const told = receivers?.items.filter((one) => !one.unused).map((one) => one.receiver)
  /** @type {Context['store']} */
  async function store(what, isNew) {
    const here = location.hash
    const done = await storeAlert(it.id, what, page)
    if (done && isNew) await askForReceiver(here, page)
    return done
  }
  const context = { it, page, store }
  const hasSwitches = it.offers_all && it.can_rule
  const lines = [
    ...(it.may_die_unnoticed ? unwitnessedLines(context) : [watchLine(context)]),
    ...(hasSwitches
      ? Object.entries(gatewayRules).map(([all, text]) => gatewayLine(all, text, context))
      : []),
    ...(it.rules ?? []).filter((rule) => !(hasSwitches && rule.all)).map((rule) => ruleLine(rule, it, page)),
  ].filter(Boolean)
  if (!lines.length) return null
  const toReceivers = (/** @type {string} */ text) => h('a.name', { href: page.link('receivers') }, text)
  return block(
    'alert',
    'Alert me when',
    told?.length ? h('p.soft', 'Notify ', toReceivers(name(told.join(', '), 60))) : null,
    h('ul', lines),
    told?.length === 0 &&
      Boolean(it.alert ?? it.rules?.length) &&
      h('p.note', toReceivers('Add a receiver'), ' to get notifications.'),
  )
}

/** The options of a select for a time. @param {number[]} all in seconds */
export const timeChoices = (all) =>
  Object.fromEntries(all.map((seconds) => [seconds, seconds ? `for ${period(seconds)}` : 'immediately']))

/** @param {number} seconds */
const period = (seconds) => (seconds % hour || seconds > 72 * hour ? span(seconds) : `${seconds / hour} h`)

/**
 * Returns the setting to show, and a function that changes it. A change is shown from the click until the broker
 * reports the same setting, or refuses it. Changes are sent one after the other, so that the last one wins.
 *
 * @template T
 * @param {string} key in the page's memory
 * @param {T} stored
 * @param {(wanted: T) => Promise<unknown>} send the result is falsy if the request has failed
 * @param {Page} page
 * @returns {[T, (wanted: T) => Promise<void>]}
 */
function setting(key, stored, send, page) {
  const { memory } = page
  if (memory[key]?.sent && memory[key].wanted === stored) delete memory[key]
  /** @param {T} wanted */
  async function set(wanted) {
    const own = { wanted }
    const turn = Promise.resolve(memory.lastChange).then(() => send(wanted))
    page.remember({ [key]: own, lastChange: turn })
    const done = await turn
    if (memory[key] === own) page.remember({ [key]: done ? { wanted, sent: true } : undefined })
  }
  return [memory[key]?.wanted ?? stored, set]
}

/** @param {string} id @param {string} text @param {boolean} on @param {() => unknown} toggle @param {Content[]} rest */
const switchLine = (id, text, on, toggle, ...rest) =>
  h(
    'li',
    { key: id },
    h('input.switch', {
      id,
      type: 'checkbox',
      role: 'switch',
      ariaLabel: `Alert me when ${text}`,
      checked: on,
      change: toggle,
    }),
    h('p', h('label', { htmlFor: id }, text), ' ', rest),
  )

/**
 * Removes a watch or a rule. It loads the device first, because the view may not know yet what was stored a moment ago.
 *
 * @param {Device} it
 * @param {Page} page
 * @param {string} [all] selects a rule of a gateway instead of the watch
 */
async function switchOff(it, page, all) {
  /** @type {Device | undefined} */
  const device = await page.act('GET', address('/devices/{device}', { device: it.id }))
  if (!device) return false
  const probe = (all ? device.rules?.find((one) => one.all === all) : device.alert)?.probe
  if (probe === undefined) return true
  return change(page, 'The alert is off.', 'DELETE', address('/monitor/stored-probes/{probe}', { probe }))
}

/** @param {string} key @param {string} text @param {number} seconds @param {Device} it */
const readOnlyLine = (key, text, seconds, it) =>
  h(
    'li',
    { key },
    mark(it.attention === 'alert' ? 'failing' : 'ok'),
    h('p', text, seconds > 0 && ` for ${period(seconds)}`),
  )

/**
 * An alert needs two failed runs. At the usual interval they would take longer than a short limit.
 *
 * @param {number} seconds
 */
const intervalFor = (seconds) => (seconds <= 60 ? '10s' : undefined)

/** @param {Context} context */
function watchLine({ it, page, store }) {
  const text = `it is ${it.watch_for}`
  const stored = it.alert ? (it.alert.silent ?? 0) : false
  if (it.group || !it.can_watch) return stored === false ? null : readOnlyLine('alert', text, stored, it)
  /** @param {number | false} seconds @returns {Promise<boolean>} */
  function send(seconds) {
    if (seconds === false) return switchOff(it, page)
    return store({ silent: seconds ? `${seconds}s` : undefined, interval: intervalFor(seconds) }, !on)
  }
  const [shown, set] = setting(`watch ${it.id}`, stored, send, page)
  const on = shown !== false
  const silent = on ? shown : (page.memory.limit ?? usualLimit(it))
  const atOnce = it.alert?.kind === 'online' && !isBehindGateway(it) ? [0] : [] // such a device says when it is gone
  return switchLine(
    'alert',
    text,
    on,
    () => set(on ? false : silent),
    select(
      timeChoices([...atOnce, ...limits, silent]),
      { value: String(silent), ariaLabel: 'Alert delay' },
      (limit) => (on ? set(Number(limit)) : page.remember({ limit: Number(limit) })),
    ),
    it.usual_period ? h('small.soft', `Usually publishes every ${span(it.usual_period)}.`) : null,
  )
}

/**
 * The two switches of a device whose gateway may not notice its death. Both are stored in one watch, so that a death
 * raises one alert. A limit of 0 stands for a switch that is off.
 *
 * @param {Context} context
 */
function unwitnessedLines({ it, page, store }) {
  const limit = it.alert?.silent ?? 0
  const stored =
    it.watch_for === 'silent'
      ? { offline: it.alert?.offline ?? 0, silent: limit }
      : { offline: limit, silent: 0 }
  /** The other switch may show a change that the broker has not reported yet. */
  const shown = { ...stored }
  /** @param {'offline' | 'silent'} kind @param {number} seconds */
  function send(kind, seconds) {
    const offline = kind === 'offline' ? seconds : shown.offline
    const silent = kind === 'silent' ? seconds : shown.silent
    if (!offline && !silent) return switchOff(it, page)
    const interval = intervalFor(Math.min(offline || Infinity, silent || Infinity))
    const what = { offline: offline ? `${offline}s` : 'never', silent: silent ? `${silent}s` : undefined }
    if (!seconds) return storeAlert(it.id, { ...what, interval }, page, 'The alert is off.')
    return store({ ...what, interval }, !it.alert)
  }
  /**
   * @param {'offline' | 'silent'} kind
   * @param {{ text: string, label: string, choices: number[], usual: number, note: Content }} words
   */
  function line(kind, { text, label, choices, usual, note }) {
    if (!it.can_watch) return stored[kind] > 0 && readOnlyLine(kind, text, stored[kind], it)
    const key = `${kind} ${it.id}`
    const [seconds, set] = setting(key, stored[kind], (wanted) => send(kind, wanted), page)
    shown[kind] = seconds
    const chosen = seconds || (page.memory[`limit ${key}`] ?? usual)
    return switchLine(
      `alert-${kind}`,
      text,
      seconds > 0,
      () => set(seconds ? 0 : chosen),
      select(timeChoices([...choices, chosen]), { value: String(chosen), ariaLabel: label }, (value) =>
        seconds ? set(Number(value)) : page.remember({ [`limit ${key}`]: Number(value) }),
      ),
      h('small.soft', note),
    )
  }
  return [
    line('offline', {
      text: 'its gateway reports it as offline',
      label: 'Alert delay',
      choices: limits,
      usual: hour,
      note: 'Its gateway may not notice when it stops working.',
    }),
    line('silent', {
      text: 'nothing is heard from it',
      label: 'Longest silence',
      choices: silenceLimits,
      usual: 25 * hour,
      note: [
        it.last_heard ? ['Last heard ', ago(it.last_heard, page.now), '. '] : 'Not heard yet. ',
        'Turn this on only if it reports regularly.',
      ],
    }),
  ]
}

/** @param {Device} it */
const isBehindGateway = (it) => ['zigbee', 'declared'].includes(it.type)

/** The limit that a new watch suggests, in seconds. @param {Device} it */
function usualLimit(it) {
  const quiet = it.usual_period ?? (isBehindGateway(it) ? Infinity : 0) // a battery may report once a day
  return limits.find((limit) => limit >= Math.max(15 * 60, 3 * quiet)) ?? limits[limits.length - 1]
}

/** @param {string} all the parameter of the operation watch-device @param {string} text @param {Context} context */
function gatewayLine(all, text, { it, page, store }) {
  const rule = it.rules?.find((one) => one.all === all)
  const send = (/** @type {boolean} */ wanted) => (wanted ? store({ all }, true) : switchOff(it, page, all))
  const [on, set] = setting(`${all} ${it.id}`, Boolean(rule), send, page)
  return switchLine(
    all,
    text,
    on,
    () => set(!on),
    rule && ruleNote(rule),
    rule?.state === 'matches' &&
      h('small', h('a', { href: page.link('probe', { probe: rule.probe }) }, 'Show alerts')),
  )
}

/** @param {Rule} rule */
const ruleNote = ({ note, state }) =>
  note &&
  h('small.name', { class: state === 'failing' ? 'fail' : 'soft' }, withCode(asSentence(name(note, 300))))

/** @param {Rule} rule @param {Device} it @param {Page} page */
function ruleLine(rule, it, page) {
  const match = it.matches?.find((one) => one.probe === rule.probe)
  const isShared = Boolean(rule.filter ?? rule.all)
  const text = name(rule.text)
  const effect = `${isShared ? 'No device will raise' : 'This device will no longer raise'} an alert when ${text}.`
  const look = match
    ? stateOf('alert', match.severity)
    : stateOf(rule.state === 'matches' ? 'ok' : rule.state)
  return h(
    'li',
    { key: `rule ${rule.probe}` },
    mark(look),
    h(
      'p',
      h('span.name', { class: match && (look === 'failing' ? 'fail' : 'warn') }, text),
      isShared &&
        h(
          'small.soft',
          'For all devices ',
          rule.all
            ? rule.filter === '#'
              ? 'in the home'
              : 'behind its gateway'
            : ['on ', h('code.name', name(rule.filter ?? '', 120))],
        ),
      ruleNote(rule),
    ),
    h(
      'div.buttons',
      match && isShared && forgetMatch(rule.probe, match.device, page),
      it.can_rule && removeRule(rule, effect, page),
    ),
  )
}

/**
 * Lists the probes that hear the device, except the probe behind its own alert.
 *
 * @param {Device} device
 * @param {Heard[]} all
 * @param {Page} page
 */
export function heardBy(device, all, page) {
  const own = all.filter((it) => it.device === device.name && it.probe !== device.alert?.probe)
  return (
    own.length > 0 &&
    block(
      'heard',
      'Heard by',
      '',
      own.map((it) => heard(it, page)),
    )
  )
}

/** @param {Heard} it @param {Page} page */
function heard(it, page) {
  const facts = {
    Probe: probeLink(page, it.probe, 60),
    Location: name(it.location),
    [['online', 'offline'].includes(it.state) ? 'State' : 'Last heard']: [
      lastHeard(it, page),
      ' ',
      forgetButton(it, page),
    ],
    'Usual interval': it.usual_period && span(it.usual_period),
    'Silence limit': it.limit && span(it.limit),
    Topic: it.topic && h('code.name', name(it.topic, 120)),
  }
  return h(
    'dl.facts',
    { key: JSON.stringify([it.probe, it.location]) },
    Object.entries(facts).map(([label, value]) =>
      value ? h('div', h('dt', label), h('dd.name', value)) : null,
    ),
  )
}
