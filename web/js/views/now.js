import { get, later } from '../api.js'
import { concernQueries, concerns, homeSize, isFleet, showDismissed } from '../concerns.js'
import { h } from '../dom.js'
import { plural } from '../format.js'
import { detectorOffer, unwatchedDetectors } from '../parts/alert-me.js'
import { button, linkButton } from '../parts/controls.js'
import { join, listed, probeList, probeQueries } from '../parts/probe-list.js'
import { noteTitles } from '../parts/probe-name.js'
import { view } from '../view.js'
import { brokerColumn, connectTo, lastAttempt } from './now-broker.js'
import { concernRow } from './now-concerns.js'
import { byRole, latestValues, lowBatteries, notOnline } from './now-devices.js'
import { hazardSurfaces } from './now-hazards.js'
import { brokerVerdict, otherProbes, verdict } from './now-verdict.js'

/** @import { Content } from '../dom.js' */
/** @import { Page } from '../view.js' */

export default view({
  title: 'Now',
  style: ['now', 'now-values', 'probes'],
  needs: (_, memory) => ({
    ...concernQueries,
    probes: probeQueries().probes,
    history: later(get('/history', { back: '24h' })),
    ...(memory.alone === true && probeQueries()),
    ...(memory.size === 'home' && {
      named: later(get('/devices', { flat: true, values: true, limit: homeSize })),
    }),
    // More than are shown, because the devices behind a gateway share a row.
    ...(memory.size === 'fleet' && {
      absent: later(get('/devices', { show: 'offline', sort: 'last_seen', limit: 100 })),
    }),
  }),
  draw(answers, page) {
    const { devices, named, absent, listeners } = answers
    const { shown, pressing, dismissed } = concerns(answers, page.now)
    const size = isFleet(devices) ? 'fleet' : 'home'
    const wanted = page.has('broker') ? { size: devices && size } : { alone: true }
    if (Object.entries(wanted).some(([key, value]) => value !== page.memory[key])) page.remember(wanted)

    noteTitles(answers.probes?.items)
    const all = join(answers.probes?.items ?? [], answers.day, answers.figures)
    const probes = listed(all, page)
    const bells = new Set(all.map((it) => it.name))
    for (const it of probes) bells.delete(it.name)
    const hazards = hazardSurfaces(shown, page)
    const others = shown.filter((it) => !it.hazard)
    const rows = [
      others.length > 0 &&
        h(
          'section.problems',
          { key: 'problems', ariaLabel: 'Problems' },
          others.map((it) => concernRow(it, bells, page)),
        ),
      dismissed > 0 && aboutDismissed(dismissed, page),
    ]
    if (!page.has('broker')) {
      const problems = answers.problems?.items ?? []
      return [
        hazards.length ? hazards : heading(verdict(all, problems), otherProbes(all, problems)),
        rows,
        probeList(all, page),
      ]
    }
    const some = (named ?? absent)?.items.filter((it) => !it.dormant) ?? []
    const [title, lead] = brokerVerdict({ shown, pressing }, bells, devices)
    const add = page.may('admin') && page.has('stored_users')
    if (devices?.counts.all === 0)
      return h(
        'div.first',
        shown.length || devices.incomplete
          ? heading(title, lead)
          : heading('Your broker is ready.', firstStep(add, page)),
        rows,
        add &&
          h(
            'div.go',
            addDevice(page, 'main'),
            h('a', { href: page.link('add', { import: 1 }) }, 'Import a list'),
          ),
        connectTo(listeners, page),
        !shown.some((it) => it.strangers) && lastAttempt(devices.strangers?.[0], page),
      )
    return [
      hazards.length ? hazards : heading(title, [lead, lowBatteries(some, page.now)], add && addDevice(page)),
      rows,
      devices?.unguarded && detectorOffer(devices.unguarded, page),
      devices?.unwatched && unwatchedDetectors(devices.unwatched, page),
      h(
        'div.columns',
        { key: 'columns' },
        devices
          ? [
              notOnline(devices, some, page),
              size === 'fleet' ? byRole(devices, page) : latestValues(some, page),
            ]
          : h('p.soft', 'The device list is unavailable.'),
        brokerColumn(answers, probes, page),
      ),
    ]
  },
})

/** @param {string} title @param {Content} lead @param {Content} [action] */
const heading = (title, lead, action) =>
  h('header.verdict', { key: 'verdict' }, h('h1.name', title), action, h('p.lead.name', lead))

/** @param {Page} page @param {string} [kind] its class */
const addDevice = (page, kind) =>
  button('Add a device', () => (location.hash = page.link('add')), { class: kind })

/** @param {boolean} add whether the visitor can add a device @param {Page} page */
function firstStep(add, page) {
  if (add) return 'Add your first device. You will get a password and settings to paste into it.'
  return page.has('stored_users')
    ? 'An administrator can add the first device.'
    : 'Devices appear here when they connect.'
}

/** @param {number} n @param {Page} page */
const aboutDismissed = (n, page) =>
  h(
    'p.dismissed.soft',
    { key: 'dismissed' },
    `${plural(n, 'problem is', 'problems are')} dismissed in this browser. `,
    linkButton('Show again', () => {
      showDismissed()
      page.draw()
    }),
  )
