// "Alert me when": the watch of a device and the rules that cover it. Also the other probes that hear the device.
import { address } from '../api.js'
import { h } from '../dom.js'
import { asSentence, name, span } from '../format.js'
import { change } from '../parts/access.js'
import { askForReceiver, gatewayRules, storeAlert } from '../parts/alert-me.js'
import { select } from '../parts/controls.js'
import { forgetButton, lastHeard } from '../parts/heard.js'
import { probeLink } from '../parts/links.js'
import { forgetMatch, removeRule } from '../parts/match.js'
import { mark, stateOf } from '../parts/state.js'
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

const limits = [60, 15 * 60, 3600, 25 * 3600] // seconds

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
    watchLine(context),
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
const period = (seconds) => (seconds % 3600 ? span(seconds) : `${seconds / 3600} h`)

/**
 * Returns the setting to show, and a function that changes it. A change is shown from the click until the broker
 * reports the same setting, or refuses it.
 *
 * @template T
 * @param {string} key in the page's memory
 * @param {T} stored
 * @param {(wanted: T) => Promise<unknown> | undefined} send the result is falsy if the request has failed
 * @param {Page} page
 * @returns {[T, (wanted: T) => Promise<void>]}
 */
function setting(key, stored, send, page) {
  if (page.memory[key] === stored) delete page.memory[key]
  /** @param {T} wanted */
  async function set(wanted) {
    page.remember({ [key]: wanted })
    const done = await send(wanted)
    if (!done) page.remember({ [key]: undefined })
  }
  return [page.memory[key] ?? stored, set]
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

/** @param {string | undefined} probe @param {Page} page */
const switchOff = (probe, page) =>
  probe === undefined
    ? undefined
    : change(page, 'The alert is off.', 'DELETE', address('/monitor/stored-probes/{probe}', { probe }))

/** @param {Context} context */
function watchLine({ it, page, store }) {
  const text = `it is ${it.watch_for}`
  const stored = it.alert ? (it.alert.silent ?? 0) : false
  if (it.group || !it.can_watch) {
    if (stored === false) return null
    const shape = mark(it.attention === 'alert' ? 'failing' : 'ok')
    return h('li', { key: 'alert' }, shape, h('p', text, stored > 0 && ` for ${period(stored)}`))
  }
  /** @param {number | false} seconds @returns {Promise<boolean> | undefined} */
  function send(seconds) {
    if (seconds === false) return switchOff(it.alert?.probe, page)
    // The alert needs two failed runs. At the usual interval they would take longer than a short limit.
    const interval = seconds <= 60 ? '10s' : undefined
    return store({ silent: seconds ? `${seconds}s` : undefined, interval }, !on)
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
  const send = (/** @type {boolean} */ wanted) =>
    wanted ? store({ all }, true) : switchOff(rule?.probe, page)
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
  note && h('small.name', { class: state === 'failing' ? 'fail' : 'soft' }, asSentence(name(note, 300)))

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
      it.can_rule && removeRule(rule.probe, effect, page),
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
