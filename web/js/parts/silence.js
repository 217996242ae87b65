import { address } from '../api.js'
import { h } from '../dom.js'
import { name, plural } from '../format.js'
import { button, field, select } from './controls.js'
import { dialog } from './dialog.js'
import { probeTitle } from './probe-name.js'
import { time } from './time.js'

/** @import { Answer } from '../api.js' */
/** @import { Page } from '../view.js' */
/** @typedef {Answer<'/monitor/silences'>['items'][number]} Silence */

const times = { '1h': '1 hour', '8h': '8 hours', '24h': '1 day', '7d': '7 days' }

/** Loads its module on demand, to keep the first page load small. @param {string} text */
const probesNamed = async (text) =>
  (await import('./real-name.js').catch(() => undefined))?.probesNamed(text) ?? [text]

/**
 * Opens a dialog that silences a probe's alerts for a chosen time. Without `about`, it also asks which probes and
 * alerts to silence.
 *
 * @param {Page} page
 * @param {{ probe?: string, alert?: string }} [about]
 * @param {string[]} [others] further probes with the same problem
 * @param {string} [caution] what else the silence does
 */
export const silence = (page, about, others = [], caution) =>
  dialog({
    title: others.length
      ? `Silence ${plural(others.length + 1, 'probe')}`
      : [
          'Silence',
          about?.alert && name(about.alert),
          about?.alert && about.probe && 'of',
          probeTitle(about?.probe ?? ''),
        ]
          .filter(Boolean)
          .join(' '),
    action: 'Silence',
    content: () => [
      h(
        'p',
        'Notifications are muted, but the problem stays visible here. If it outlasts the silence, you will be notified.',
      ),
      caution && h('p.warn', caution),
      !about && [
        field('Probes', h('input', { name: 'probe', value: '*', required: true, maxLength: 200 })),
        field('Alerts', h('input', { name: 'alert', value: '*', required: true, maxLength: 200 })),
        h('p.soft', 'Enter the name of a probe, a rule or a device. * matches any part of a name.'),
      ],
      field('For', select(times, { name: 'for' })),
      field('Reason', h('input', { name: 'why', placeholder: 'a note for others', maxLength: 200 })),
    ],
    async run(form) {
      /** @param {string} field */
      const text = (field) => String(form.get(field) ?? '')
      const alert = about ? about.alert : text('alert').trim()
      const probes = about ? [about.probe, ...others] : await probesNamed(text('probe').trim())
      for (const probe of probes) {
        const path = address('/monitor/silences', { alert, probe, for: text('for'), why: text('why') })
        const done = await page.act('POST', path)
        if (!done) return false
      }
      page.say('Silenced.')
      return true
    },
  })

/** Opens the dialog that silences a rule on a value. @param {Page} page @param {string} probe */
export const silenceRule = (page, probe) =>
  silence(
    page,
    { probe },
    [],
    'This mutes the rule for every device that it covers. To ignore one stuck detector, click Forget on its page instead.',
  )

/** The button that ends a silence, unless that is in the configuration. @param {Silence} it @param {Page} page */
export const endButton = (it, page) =>
  it.id > 0 &&
  page.may('operate') &&
  button('End', async () => {
    const done = await page.act('DELETE', `/monitor/silences/${it.id}`)
    if (done) page.say('The silence has ended. Alerts that are still firing will be sent now.')
  })

/** Says on the page of a probe that it is silenced. @param {Silence[]} all @param {Page} page */
export const silenceNotes = (all, page) =>
  all.map((it) =>
    h(
      'div.caution',
      { key: `silence ${it.id || JSON.stringify(it)}` },
      h(
        'p.name',
        !it.alerts || it.alerts.includes('*')
          ? 'Silenced'
          : `The alert ${name(it.alerts.join(', '))} is silenced`,
        ' until ',
        time(it.until, page.now),
        it.who && ` by ${name(it.who)}`,
        it.why ? `: ${name(it.why, 300)}` : '.',
      ),
      endButton(it, page),
    ),
  )
