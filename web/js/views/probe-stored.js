// What the page of a probe offers if the probe is stored, and what it says once the probe is gone.
import { address } from '../api.js'
import { h } from '../dom.js'
import { name } from '../format.js'
import { change } from '../parts/access.js'
import { button, checkbox } from '../parts/controls.js'
import { dialog } from '../parts/dialog.js'
import { head } from '../parts/head.js'
import { toProbes } from '../parts/links.js'
import { isBell, isRule, probeTitle } from '../parts/probe-name.js'
import { input, removeProbe } from '../parts/stored.js'

/** @import { Answer } from '../api.js' */
/** @import { Page } from '../view.js' */
/** @typedef {Answer<'/monitor/stored-probes'>['items'][number]} Stored */

/** Watches and the rules of one device are changed on the page of that device. @param {Stored} it */
export const isEditable = (it) => !isBell(it) && !(isRule(it) && (it.device || it.field?.[0].startsWith('*')))

/** @param {Stored | undefined} it @param {Page} page @param {typeof button} [control] */
export const editProbe = (it, page, control = button) =>
  it &&
  isEditable(it) &&
  control('Edit', () => (location.hash = page.link('add-probe', { edit: it.probe, back: 1 })))

/** @param {Stored | undefined} it only administrators get it @param {Page} page */
export const storedActions = (it, page) =>
  it && [editProbe(it, page), removeProbe(page, it, () => (location.hash = toProbes(page)[1]))]

/** The switch that puts a probe on the status page. @param {Stored | undefined} it @param {Page} page */
export function statusSwitch(it, page) {
  if (!it) return null
  const toggle = () => {
    page.draw() // the switch moves when the change is stored
    return it.public ? setTitle(it, '', page) : askForTitle(it, page)
  }
  const props = { class: 'switch', role: 'switch', checked: Boolean(it.public), change: toggle }
  const title = name(it.public ?? '', 100)
  return h(
    'p.public',
    { key: 'public' },
    checkbox('Show on the status page', props),
    it.public &&
      h('span.soft.name', 'as ', page.has('status_page') ? h('a', { href: 'status' }, title) : title),
  )
}

/** @param {Stored} it @param {Page} page */
const askForTitle = (it, page) =>
  dialog({
    title: 'Show on the status page',
    action: 'Show',
    content: () => [
      input('public', 'Title', { value: it.probe, required: true, maxLength: 100, pattern: '.*\\S.*' }),
      h('p', 'Visitors see this title, the state and the availability, but no address and no error.'),
      !page.has('status_page') &&
        h(
          'p.soft',
          'The status page is not public yet. To open it, add ',
          h('code', 'open: [status]'),
          ' to the http section of the configuration file, and restart Myelin.',
        ),
    ],
    run: (form) => setTitle(it, String(form.get('public')).trim(), page),
  })

/** @param {Stored} it @param {string} title empty: the status page does not show the probe @param {Page} page */
const setTitle = ({ probe }, title, page) =>
  change(
    page,
    title ? 'The probe is on the status page.' : 'The probe is off the status page.',
    'POST',
    address('/monitor/stored-probes/{probe}/public', { probe }),
    { public: title },
  )

/**
 * The header for a probe that does not run. Alerts and bookmarks still lead to it.
 *
 * @param {string} probe
 * @param {Stored | undefined} stored
 * @param {Page} page
 */
export const absentProbe = (probe, stored, page) =>
  head(probeTitle(probe), {
    path: [toProbes(page)],
    lead: stored
      ? `This probe is not running${stored.unused ? `: ${name(stored.unused, 300)}` : ' yet'}.`
      : 'This probe has been removed, or has never existed.',
    actions: storedActions(stored, page),
  })
