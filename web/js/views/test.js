import { h } from '../dom.js'
import { name } from '../format.js'
import { checkbox, field, onSubmit, select } from '../parts/controls.js'
import { head } from '../parts/head.js'
import { toProbes } from '../parts/links.js'
import { view } from '../view.js'
import { outcome, runDetails } from './run.js'

/** @import { Page } from '../view.js' */

/** What can be tested, as the API names it. */
export const addressKinds = {
  roundtrip: 'Send a message and receive it',
  connect: 'Connect only',
  publish: 'Publish a message',
  qos: 'Loss and order of 100 messages',
  retained: 'Retained messages',
  session: 'Messages for an offline client',
  shared: 'Shared subscriptions',
  will: 'Will messages',
}

const frame = 100 // ms between redraws while a test runs

export default view({
  title: 'Test an address',
  style: ['run', 'test'],
  needs: () => ({}),
  draw(_, page) {
    const { memory } = page
    const elapsed = memory.begun && Date.now() - memory.begun
    return [
      head('Test an address', {
        path: [toProbes(page)],
        lead: 'Myelin connects as a client from its own host and shows each phase and packet. Nothing is stored.',
      }),
      page.may('operate')
        ? form(page)
        : h(
            'p.reason',
            h('b', 'Your token is read-only.'),
            ' Testing requires a token with the operate role.',
          ),
      (memory.begun || memory.run) &&
        h(
          'p.outcome',
          { role: 'status', key: 'outcome' },
          memory.begun ? 'Testing (up to 20 s)' : outcome(memory.run),
          memory.run && h('code.name', name(memory.run.target)),
        ),
      memory.run && runDetails(memory.run, { elapsed }),
    ]
  },
})

/** @param {Page} page */
const form = (page) =>
  h(
    'form',
    { submit: onSubmit((values) => run(values, page)), ariaLabel: 'Test an address' },
    field(
      'Address',
      h('input', {
        name: 'target',
        required: true,
        value: page.at.get('target') ?? '',
        placeholder: 'mqtts://broker.example',
        autocomplete: 'off',
        spellcheck: false,
      }),
      'wide',
    ),
    field('What to test', select(addressKinds, { name: 'kind' })),
    field('Username', h('input', { name: 'username', autocomplete: 'off' })),
    field('Password', h('input', { name: 'password', type: 'password', autocomplete: 'new-password' })),
    field('Topic', h('input', { name: 'topic', placeholder: 'automatic', autocomplete: 'off' })),
    checkbox('Accept any certificate', { name: 'insecure' }, 'check'),
    h('button.main', { disabled: Boolean(page.memory.begun) }, 'Test'),
  )

/** @param {FormData} values @param {Page} page */
async function run(values, page) {
  const test = { ...Object.fromEntries(values), insecure: values.has('insecure') }
  page.remember({ begun: Date.now(), run: undefined })
  const timer = setInterval(page.draw, frame)
  const result = await page.act('POST', '/monitor/test', test, (part) => (page.memory.run = part))
  clearInterval(timer)
  page.remember({ begun: undefined, run: result })
}
