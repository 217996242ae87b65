// The form fields with which a rule on a value selects devices, and reads times and lists in payloads.
import { h } from '../dom.js'
import { input } from './stored.js'

/** The parameters that hold one text. */
const texts = ['above_attribute', 'below_attribute', 'time', 'time_zone', 'each', 'item_name']

/** @typedef {{ role?: string[], attribute?: string[], time?: string, time_zone?: string }} Stored a rule that is edited */

/** @param {Stored} [rule] */
export const selectionFields = (rule) => [
  input('role', 'Only these roles', {
    placeholder: 'all, or freezer, chiller',
    value: rule?.role?.join(', '),
  }),
  input('attribute', 'Only these attributes', {
    placeholder: 'all, or site=north',
    value: rule?.attribute?.join(', '),
  }),
]

/** @param {'above' | 'below'} side @param {string} label @param {import('../dom.js').Props} [props] */
export const limitAttributeField = (side, label, props) =>
  input(`${side}_attribute`, label, { placeholder: side === 'above' ? 'max_temp' : 'min_temp', ...props })

/** @param {Stored} [rule] */
export const timeFields = (rule) => [
  input('time', 'Time of a reading', { placeholder: 'arrival, or payload.time', value: rule?.time }),
  input('time_zone', 'Time zone', { placeholder: 'the broker’s, or Europe/Berlin', value: rule?.time_zone }),
]

/** The fields of a rule in "Add a probe". */
export const ruleFields = () => [
  input('subscribe', 'Device topic filter', { required: true, placeholder: 'cold/+' }),
  input('field', 'Field', { placeholder: 'whole payload, or temp' }),
  heading('Alert when the value'),
  input('above', 'Is above'),
  limitAttributeField('above', 'Is above the attribute'),
  input('below', 'Is below'),
  limitAttributeField('below', 'Is below the attribute'),
  input('is', 'Equals'),
  input('for', 'For at least', { placeholder: 'no delay, or 10m' }),
  input('silent', 'Or is not updated for', { placeholder: '15m' }),
  h('p.wide.soft', 'Together with a limit, the time without updates is saved as a second rule.'),
  heading('Devices'),
  selectionFields(),
  heading('Payload'),
  timeFields(),
  input('each', 'List to read', { placeholder: 'none, or payload.sensors' }),
  input('item_name', 'Device name in the list', { placeholder: 'item.id' }),
]

/** @param {string} text */
const heading = (text) => h('h2.wide', text)

/** Splits a list that is separated by commas. @param {FormData} form @param {string} key */
export const listIn = (form, key) =>
  String(form.get(key) ?? '')
    .split(',')
    .map((it) => it.trim())
    .filter(Boolean)

/** The parameters for the fields of this module that a form has. @param {FormData} form */
export const fleetParams = (form) => ({
  ...Object.fromEntries(texts.map((key) => [key, String(form.get(key) ?? '').trim() || undefined])),
  role: listIn(form, 'role'),
  attribute: listIn(form, 'attribute'),
})
