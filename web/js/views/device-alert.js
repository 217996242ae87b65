// "Alert me when it is silent", and the other probes that hear a device.
import { address } from '../api.js'
import { h } from '../dom.js'
import { name, span } from '../format.js'
import { change } from '../parts/access.js'
import { select } from '../parts/controls.js'
import { dialog } from '../parts/dialog.js'
import { forgetButton, lastHeard } from '../parts/heard.js'
import { probeLink } from '../parts/links.js'
import { block } from './device-block.js'

/** @import { Answer } from '../api.js' */
/** @import { Page } from '../view.js' */
/** @import { Device } from './device.js' */
/** @import { Heard } from '../parts/heard.js' */

const limits = [60, 15 * 60, 3600, 25 * 3600] // seconds

/** @param {Device} it @param {Answer<'/monitor/receivers'> | undefined} receivers @param {Page} page */
export function alert(it, receivers, page) {
  if (!page.may('admin') || !receivers || it.group || !it.can_watch) return null
  const title = 'Alert me when it is silent'
  /** @type {{ id: string, silent: number, on: boolean } | undefined} it is shown until the broker says the same */
  const wish = page.memory.wish?.id === it.id ? page.memory.wish : undefined
  const stored = it.alert && (it.alert.silent ?? 0)
  if (wish && (wish.on ? wish.silent === stored : !it.alert)) delete page.memory.wish
  const on = wish ? wish.on : Boolean(it.alert)
  const quiet = it.usual_period ?? (it.type === 'zigbee' ? Infinity : 0) // a battery may report once a day
  const usual = limits.find((limit) => limit >= Math.max(15 * 60, 3 * quiet))
  const silent = wish?.silent ?? stored ?? page.memory.limit ?? usual ?? limits[limits.length - 1]
  const atOnce = it.alert?.kind === 'online' ? [0] : [] // such a device says when it is gone
  const all = [...new Set([...atOnce, ...limits, silent])].sort((a, b) => a - b)
  const told = receivers.items.filter((one) => !one.unused)

  /** @param {boolean} wanted @param {number} seconds */
  async function set(wanted, seconds) {
    if (!wanted && !on) return page.remember({ limit: seconds })
    page.remember({ wish: { id: it.id, silent: seconds, on: wanted } })
    const here = location.hash // the visitor may have left when the answer comes
    const done = await (wanted ? watch(it, seconds, page) : unwatch(it, page))
    if (!done) page.remember({ wish: undefined })
    else if (wanted && !on && !told.length && location.hash === here) askForReceiver(it, page)
  }
  return block(
    'alert',
    h('label', { htmlFor: 'alert' }, title),
    h('input.switch', {
      id: 'alert',
      type: 'checkbox',
      role: 'switch',
      checked: on,
      change: () => set(!on, silent),
    }),
    h(
      'p.note',
      told.length
        ? [
            'Notify ',
            h(
              'a.name',
              { href: page.link('receivers') },
              name(told.map((one) => one.receiver).join(', '), 60),
            ),
          ]
        : 'Alert',
      ' after ',
      select(
        Object.fromEntries(all.map((limit) => [limit, limit ? period(limit) : 'no delay'])),
        { value: String(silent), ariaLabel: 'Time until the alert' },
        (limit) => set(on, Number(limit)),
      ),
    ),
    it.usual_period ? h('p.note', `It usually sends every ${span(it.usual_period)}.`) : null,
    on &&
      !told.length &&
      h('p.note', h('a', { href: page.link('receivers') }, 'Add a receiver'), ' to be told.'),
  )
}

/** @param {number} seconds */
const period = (seconds) => (seconds % 3600 ? span(seconds) : `${seconds / 3600} h`)

/** @param {Device} it @param {number} seconds @param {Page} page */
function watch(it, seconds, page) {
  // The alert needs two failed runs. At the usual interval they would take longer than a short limit.
  const interval = seconds <= 60 ? '10s' : undefined
  const body = { silent: seconds ? `${seconds}s` : undefined, interval, replace: true }
  return it.watch
    ? change(page, 'The alert is on.', 'POST', '/monitor/stored-probes', { ...it.watch, ...body })
    : change(page, 'The alert is on.', 'POST', '/monitor/stored-probes/device', { user: it.user, ...body })
}

/** @param {Device} it @param {Page} page */
const unwatch = ({ alert }, page) =>
  alert &&
  change(
    page,
    'The alert is off.',
    'DELETE',
    address('/monitor/stored-probes/{probe}', { probe: alert.probe }),
  )

/** @param {Device} it @param {Page} page */
const askForReceiver = (it, page) =>
  dialog({
    title: 'Where should the alert go?',
    action: 'Add a receiver',
    content: () =>
      h(
        'p',
        `There is no receiver yet, such as your phone or an e-mail address. Without one, only this page says that ${name(it.name, 60)} is silent.`,
      ),
    run: () => (location.hash = page.link('receivers')),
  })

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
    'Usually every': it.usual_period && span(it.usual_period),
    'May be silent for': it.limit && span(it.limit),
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
