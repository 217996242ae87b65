import { get, ifAvailable } from '../api.js'
import { h } from '../dom.js'
import { name } from '../format.js'
import { nameInput, unavailable } from '../parts/access.js'
import { arrival, arrivalNeeds } from '../parts/arrival.js'
import { button, checkbox, field, onSubmit } from '../parts/controls.js'
import { head, section } from '../parts/head.js'
import { deviceSettings } from '../parts/secret.js'
import { view } from '../view.js'

/** @import { Answer } from '../api.js' */
/** @import { Page } from '../view.js' */

export default view({
  title: 'Add a device',
  style: ['access'],
  needs: (_, { added }) => ({
    kinds: ifAvailable(get('/access/kinds')),
    ...(added && arrivalNeeds(added.user)),
  }),
  draw(/** @type {any} */ answers, page) {
    const { added } = page.memory
    const top = head('Add a device', {
      path: [['Users', page.link('users')]],
      actions: added && button('Add another', () => page.remember({ added: undefined })),
    })
    if (!answers.kinds) return [top, unavailable(page)]
    if (!added) return [top, section('1. Choose the kind and a name', form(answers.kinds, page))]
    return [
      top,
      h(
        'p',
        'The user ',
        h('a.name', { href: page.link('user', { name: added.user }) }, name(added.user)),
        ' was added.',
      ),
      section('2. Copy the settings to the device', deviceSettings(added, page)),
      section('3. Watch it connect', arrival(added.user, answers, page, true)),
    ]
  },
})

/** @param {Answer<'/access/kinds'>} kinds @param {Page} page */
const form = (kinds, page) =>
  h(
    'form.device',
    { submit: onSubmit((values) => add(values, page)) },
    h(
      'fieldset.kinds',
      h('legend', 'Kind'),
      kinds.items.map(({ kind, title }) =>
        h(
          'label',
          { key: kind },
          h('input', { type: 'radio', name: 'kind', value: kind, required: true }),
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
      'The name becomes the user name, and a part of the topics. For ESPHome, use the name of the node.',
    ),
    checkbox('It cannot use TLS, like Tasmota on an ESP8266 or a Shelly Gen1', { name: 'plain' }),
    h('button.main', { disabled: Boolean(page.memory.adding) }, 'Add'),
  )

/** @param {FormData} values @param {Page} page */
async function add(values, page) {
  if (page.memory.adding) return
  page.remember({ adding: true })
  const device = {
    user: String(values.get('user')).trim(),
    kind: values.get('kind'),
    plain: values.has('plain'),
  }
  page.remember({ added: await page.act('POST', '/access/users', device), adding: false })
}
