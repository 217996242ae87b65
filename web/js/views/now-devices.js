// The devices on the Now view: those that are not online, and the values of a home or the roles of a fleet.
import { counted, isFleet } from '../concerns.js'
import { h } from '../dom.js'
import { age, count, name, secondsSince } from '../format.js'
import {
  alarmText,
  bareValue,
  informativeValues,
  isCritical,
  isOld,
  isOnline,
  remarkOf,
  shortLabel,
  wordOf,
} from '../parts/device.js'
import { fitted } from '../parts/fitted.js'
import { deviceAddress, deviceLink, deviceName } from '../parts/links.js'
import { shape, state } from '../parts/state.js'
import { column, plainTable, table, tableRow } from '../parts/table.js'
import { ago } from '../parts/time.js'
import { titled } from './now-broker.js'
import { some } from './now-concerns.js'

/** @import { Params } from '../api.js' */
/** @import { Devices } from '../concerns.js' */
/** @import { Content } from '../dom.js' */
/** @import { Row, Value } from '../parts/device.js' */
/** @import { State } from '../parts/state.js' */
/** @import { Page } from '../view.js' */
/** @typedef {{ mark: State, words: string, faded?: boolean }} Presence */

const fleetRows = 5
const day = 86_400 // seconds

/**
 * Lists the devices that are not online: those with findings first, then the newest.
 *
 * @param {Devices} devices
 * @param {Row[]} listed all devices of a home, or those of a fleet that went offline last
 * @param {Page} page
 */
export function notOnline(devices, listed, page) {
  const { offline } = counted(devices)
  if (!offline) return null
  const fleet = isFleet(devices)
  const urgent = fleet ? (devices.causes ?? []).map((it) => it.first).filter(isCritical) : []
  const absent = new Map([...urgent, ...listed].filter((it) => !isOnline(it)).map((it) => [it.id, it]))
  /** @param {Row} it */
  const isCutOff = (it) => it.state === 'unknown' && absent.has(it.parent ?? '')
  /** @param {Row} it */
  const rank = (it) => (it.attention ? Number(isCritical(it)) + Number(!fleet) : 0)
  /** @param {Row} it */
  const leftAt = (it) => Date.parse(absentSince(it) ?? '') || 0
  const own = [...absent.values()].filter((it) => !isCutOff(it))
  own.sort((a, b) => rank(b) - rank(a) || leftAt(b) - leftAt(a))
  /** The list of a fleet may lack some devices of a gateway. @param {Row} gateway */
  function countBehind({ id, children = 0, children_online: online = 0 }) {
    if (fleet) return children - online - own.filter((it) => it.parent === id).length
    return listed.filter((it) => it.parent === id && isCutOff(it)).length
  }
  const rows = own.flatMap((it) => {
    const behind = countBehind(it)
    return behind > 0 ? [absentRow(it, page), behindRow(it, behind, page)] : [absentRow(it, page)]
  })
  return h(
    'section.own.absent',
    { key: 'absent' },
    titled(
      `${count(offline)} ${offline === 1 ? 'is' : 'are'} not online`,
      showList(page, { show: 'offline' }),
    ),
    plainTable(fleet ? rows.slice(0, fleetRows) : rows, (row) => row),
  )
}

/** Shows the first value of each device, by name. One line below names those without a value. @param {Row[]} listed @param {Page} page */
export function latestValues(listed, page) {
  const present = listed.filter((it) => isPresent(it, page.now))
  present.sort((a, b) => a.name.localeCompare(b.name, 'en', { numeric: true }))
  const cells = present.flatMap((it) => cell(it, page) ?? [])
  const others = present.filter((it) => !firstValue(it))
  return h(
    'section.online',
    { key: 'online' },
    titled('Latest values', showList(page)),
    h('ul.names', cells),
    others.length > 0 &&
      h(
        'p.others',
        h('span.soft', cells.length ? 'Also online' : 'Online, no values'),
        others.map((it) => [' ', nameWithState(it, page)]),
      ),
    listed.length > 0 && !present.length && h('p.empty.soft', 'Values appear here when a device is online.'),
  )
}

/** "Low battery: bath." It leaves out the devices whose battery is a finding. @param {Row[]} listed @param {Date} now */
export function lowBatteries(listed, now) {
  const names = listed
    .filter((it) => isPresent(it, now) && it.latest?.some(({ low }) => low))
    .filter((it) => !it.matches?.some(({ battery }) => battery))
    .map((it) => it.name)
  return names.length > 0 && h('span.warn', ' Low battery: ', some(names, names.length), '.')
}

/** Counts the devices of a fleet by role. Only an administrator sees the roles. @param {Devices} devices @param {Page} page */
export function byRole(devices, page) {
  const counts = counted(devices)
  const all = devices.roles ?? [{ ...counts, role: '' }]
  const columns = ['Offline', ...(counts.heard ? ['Heard'] : []), 'Online'].map((it) => column(it, 'number'))
  const unnamed = all.length > 1 ? 'No role' : 'All devices'
  return h(
    'section.online',
    { key: 'online' },
    titled('By role', showList(page)),
    table(
      '',
      ['Role', 'Need attention', ...columns],
      all,
      ({ role, attention, offline = 0, online = 0, heard = 0 }) =>
        tableRow(
          { key: role ?? '' },
          role ? h('a.name', { href: page.link('devices', { role }) }, h('b', name(role, 60))) : unnamed,
          h(
            'td',
            attention
              ? h(
                  'a',
                  { href: page.link('devices', { role, show: 'attention' }) },
                  state('warning', count(attention)),
                )
              : h('span.soft', 'None'),
          ),
          h('td.number', count(offline)),
          counts.heard > 0 && h('td.number', count(heard)),
          h('td.number', count(online - heard)),
        ),
    ),
  )
}

/** @param {Page} page @param {Params} [params] */
const showList = (page, params) => h('a', { href: page.link('devices', params) }, 'Show list')

/** The mark and the words for the state of a device, regardless of its findings. @param {Row} it @param {Date} now @returns {Presence} */
function presence(it, now) {
  const words = wordOf(it)
  switch (it.state) {
    case 'online':
      return { mark: 'ok', words }
    case 'heard':
    case 'unknown':
      return { mark: 'silent', words }
    case 'never':
      return { mark: 'silent', words, faded: true }
    case 'offline':
      return departure(it, now)
    default:
      return { mark: 'offline', words, faded: it.state === 'disabled' }
  }
}

/** How an offline device left. After a day, even one that sleeps is just offline. @param {Row} it @param {Date} now @returns {Presence} */
function departure({ since, cause, probably_asleep: asleep }, now) {
  if (!since || secondsSince(since, now) >= day) return { mark: 'offline', words: 'Offline', faded: true }
  if (asleep) return { mark: 'maintenance', words: 'Probably asleep' }
  if (cause === 'disconnected') return { mark: 'maintenance', words: 'Disconnected' }
  const lost = cause === 'connection lost' || cause === 'keep alive timeout'
  return { mark: 'offline', words: lost ? 'Connection lost' : 'Offline' }
}

/** @param {Row} it @param {Date} now @returns {State} */
function markOf(it, now) {
  if (it.attention) return isCritical(it) ? 'failing' : 'warning'
  return presence(it, now).mark
}

/** @param {Row} it */
const absentSince = (it) => (it.state === 'never' || it.state === 'disabled' ? undefined : it.since)

/** @param {Row} it @param {Page} page */
function absentRow(it, page) {
  const { words, faded } = presence(it, page.now)
  const mark = markOf(it, page.now)
  return tableRow(
    { key: it.id, class: faded && !it.attention ? 'quiet' : `is-${mark}` },
    [shape(mark), deviceLink(page, it)],
    h('td', words),
    duration(it, page.now),
  )
}

/** @param {Row} gateway @param {number} devices @param {Page} page */
const behindRow = (gateway, devices, page) =>
  tableRow(
    { key: `behind ${gateway.id}` },
    [
      shape('silent'),
      h('a', { href: page.link('devices', { parent: gateway.id }) }, `${count(devices)} behind it`),
    ],
    h('td', 'Unknown'),
    duration(gateway, page.now),
  )

/** The column is narrow, so hours have no minutes. @param {Row} it @param {Date} now */
function duration(it, now) {
  const since = absentSince(it)
  return h('td.number.soft', since && age(since, now).replace(/ h .*/, ' h'))
}

/** @param {Row} it */
const firstValue = (it) => informativeValues(it).at(0)

/**
 * Of the devices that are not online, only those that are expected back keep their value: a dead detector must not
 * look calm.
 *
 * @param {Row} it
 * @param {Date} now
 */
const isPresent = (it, now) => isOnline(it) || (markOf(it, now) === 'maintenance' && Boolean(firstValue(it)))

/** A link to a device. Screen readers get its state in words. @param {Row} it @param {Page} page @param {Content} [value] */
function nameWithState(it, page, value) {
  const mark = markOf(it, page.now)
  return h(
    'a',
    { href: deviceAddress(page, it.id), class: `is-${mark}`, title: name(it.name) },
    shape(mark),
    h('span.name', value ? fitted(deviceName(it)) : deviceName(it)),
    value,
    h('span.unseen', presence(it, page.now).words, it.attention && ', needs attention'),
  )
}

/** @param {Row} it @param {Page} page */
function cell(it, page) {
  const value = firstValue(it)
  if (!value) return undefined
  const isDated = !isOnline(it) || isOld(value, page.now)
  const when = isDated && h('small.soft', ' ', ago(value.at, page.now))
  return h('li', { key: it.id }, nameWithState(it, page, h('span.value', reading(value, it.name, when))))
}

/** @param {Value} it @param {string} device its name @param {Content} when its age, if that matters */
function reading(it, device, when) {
  if (it.alarm) return [h('b.fail.name', alarmText(it)), when]
  return [
    h('b.name', { class: it.low || it.matches ? 'warn' : '' }, bareValue(it)),
    remarkOf(it) && h('small', remarkOf(it)),
    when,
    addsSomething(it, device) && h('small.soft.name', when ? ' · ' : ' ', shortLabel(it.label)),
  ]
}

/** Labels that the word for the value makes needless. */
const obvious = /^(state|switch|output|power|contact|opening|leak|value)$/i

/** Whether the label of a value says more than its unit, its word and the name of its device. @param {Value} it @param {string} device */
function addsSomething({ label, unit, value, meaning }, device) {
  if (unit) return unit === '%' // which could be that of many quantities
  if (obvious.test(label) && (meaning || /^(on|off)$/i.test(value))) return false
  const words = device.toLowerCase().split(/[^\p{L}\p{N}]+/u)
  return !words.includes(label.toLowerCase())
}
