import { address, get, ifAvailable, later } from '../api.js'
import { h } from '../dom.js'
import { name } from '../format.js'
import { nameInput, unavailable } from '../parts/access.js'
import { gatewayRules, storeAlert } from '../parts/alert-me.js'
import { deniedTopics } from '../parts/allow.js'
import { arrival, arrivalNeeds } from '../parts/arrival.js'
import { button, checkbox, field, onSubmit } from '../parts/controls.js'
import { head, section } from '../parts/head.js'
import { deviceAddress } from '../parts/links.js'
import { withPassword } from '../parts/password.js'
import { deviceSettings } from '../parts/secret.js'
import { keepPassword } from '../parts/unsaved.js'
import { view } from '../view.js'
import { importList } from './add-list.js'

/** @import { Answer } from '../api.js' */
/** @import { Page } from '../view.js' */

export default view({
  title: 'Add a device',
  style: ['access'],
  needs: (_, { added }) => ({
    kinds: ifAvailable(get('/access/kinds')),
    ...(added && {
      ...arrivalNeeds(added.user),
      device: later(get('/devices/{device}', { device: `user:${added.user}` })),
    }),
  }),
  draw(/** @type {any} */ answers, page) {
    const { added } = page.memory
    const list = page.at.has('import')
    const top = head(list ? 'Import a list' : 'Add a device', {
      path: [['Devices', page.link('devices')]],
      actions:
        answers.kinds &&
        !list &&
        (added
          ? button('Add another', () => page.remember({ added: undefined, kind: undefined }))
          : h('a', { href: page.link('add', { import: 1 }) }, 'Import a list')),
    })
    if (!answers.kinds) return [top, unavailable(page)]
    if (list) return [top, importList(page)]
    if (!added) return [top, section('1. Choose a kind and a name', form(answers.kinds, page))]
    return [
      top,
      section(
        '2. Enter these settings on the device',
        deviceSettings(withPassword(answers.device?.settings, added), page),
      ),
      section(
        '3. Watch it connect',
        arrival(added.user, answers, page),
        answers.device && deniedTopics(answers.device, page),
        h(
          'p.after',
          { key: 'open' },
          h(
            'a.name',
            { href: deviceAddress(page, `user:${added.user}`) },
            `Open the page for ${name(added.user, 60)}`,
          ),
          ' to see its values and set up alerts. Copy the password first.',
        ),
      ),
    ]
  },
})

/** @param {Answer<'/access/kinds'>} kinds @param {Page} page */
const form = (kinds, page) =>
  h(
    'form.new-device',
    { submit: onSubmit((values) => add(values, page)) },
    h(
      'fieldset.kinds',
      h('legend', 'Kind'),
      kinds.items.map(({ kind, title }) =>
        h(
          'label',
          { key: kind },
          h('input', {
            type: 'radio',
            name: 'kind',
            value: kind,
            required: true,
            change: () => page.remember({ kind }),
          }),
          title,
        ),
      ),
    ),
    field(
      'Name',
      h('input', {
        ...nameInput,
        maxLength: 256,
        name: 'user',
        placeholder: 'kitchen-lamp',
        'aria-describedby': 'naming',
      }),
    ),
    h(
      'p.soft',
      { id: 'naming' },
      'The name is used as the username and in the device’s topics. For ESPHome, use the node name.',
    ),
    page.memory.kind === 'zigbee2mqtt' &&
      field(
        'base_topic, if you changed it',
        h('input', {
          name: 'base',
          placeholder: 'zigbee2mqtt',
          autocapitalize: 'none',
          spellcheck: false,
          pattern: '[^+#$\\/][^+#]*',
          title: 'A topic that contains no + or # and does not start with $ or /',
        }),
      ),
    page.memory.kind === 'zigbee2mqtt' &&
      page.has('monitor') &&
      Object.entries(gatewayRules).map(([all, text]) =>
        h(
          'div',
          { key: all },
          checkbox(`Alert me when ${text}`, { name: 'all', value: all, checked: all === 'detectors' }),
        ),
      ),
    checkbox('The device does not support TLS, like most Tasmota plugs and Shelly Gen1', {
      name: 'plain',
    }),
    h('button.main', 'Add'),
  )

/** @param {FormData} values @param {Page} page */
async function add(values, page) {
  const device = {
    user: String(values.get('user')).trim(),
    kind: values.get('kind'),
    plain: values.has('plain'),
  }
  const added = await page.act('POST', '/access/users', device)
  const base = String(values.get('base') ?? '')
    .trim()
    .replace(/\/+$/, '')
  if (added && base && base !== 'zigbee2mqtt') await allowBase(added.user, base, page)
  for (const all of added ? values.getAll('all') : [])
    await alertForAll(String(all), base || 'zigbee2mqtt', page)
  if (added?.password) keepPassword(added.user, added.password)
  page.remember({ added })
}

/** Allows a Zigbee2MQTT user to use a base topic, which its settings then name. @param {string} user @param {string} base @param {Page} page */
async function allowBase(user, base, page) {
  for (const action of ['publish', 'subscribe'])
    await page.act('POST', address('/access/users/{user}/allow', { user }), { action, topic: `${base}/#` })
}

/**
 * Covers a new gateway with a rule that overlaps no other, so that no alarm is sent twice. The first rule of its kind
 * covers the whole home.
 *
 * @param {string} all detectors or batteries
 * @param {string} base the gateway's base topic
 * @param {Page} page
 */
async function alertForAll(all, base, page) {
  /** @type {Answer<'/monitor/stored-probes'> | undefined} */
  const stored = await page.act('GET', '/monitor/stored-probes')
  const is = all === 'detectors' ? 'alarm' : 'low battery'
  const rules = stored?.items.filter((it) => it.is === is && it.field?.includes('*') && !it.target) ?? []
  const own = `${base}/#`
  const rule = rules.find((it) => it.subscribe === '#' || it.subscribe === own)
  const filter = rule?.subscribe ?? (rules.length ? own : undefined)
  await storeAlert('', { all, filter, severity: rule?.severity, for: `${rule?.for_ms ?? 0}ms` }, page)
}
