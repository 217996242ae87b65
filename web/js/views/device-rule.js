// "Alert…" beside a value: the dialog that stores a rule on it.
import { address } from '../api.js'
import { h } from '../dom.js'
import { name } from '../format.js'
import { askForReceiver, storeAlert } from '../parts/alert-me.js'
import { field, linkButton, select } from '../parts/controls.js'
import { valueText } from '../parts/device.js'
import { dialog } from '../parts/dialog.js'
import { fleetParams, limitAttributeField, selectionFields, timeFields } from '../parts/fleet-rule.js'
import { input } from '../parts/stored.js'
import { timeChoices } from './device-alert.js'

/** @import { Answer } from '../api.js' */
/** @import { Page } from '../view.js' */
/** @import { Device } from './device.js' */
/** @typedef {Answer<'/devices/{device}/timeline'>['values'][number]} Value */
/** @typedef {NonNullable<Device['rules']>[number]} Rule */
/** @typedef {'above' | 'below' | 'is' | 'silent'} Condition the parameter of the operation watch-device */

const delays = [0, 60, 5 * 60, 10 * 60, 30 * 60, 3600] // seconds
const silences = [5 * 60, 15 * 60, 3600, 6 * 3600, 25 * 3600]

/** A rule treats the first of each pair as the same value, and likewise the second. */
const truths = [
  ['true', 'false'],
  ['on', 'off'],
  ['1', '0'],
]

/** The meanings that the API gives to values with two states. The first of each pair needs attention. */
const meanings = [
  ['open', 'closed'],
  ['detected', 'clear'],
  ['wet', 'dry'],
  ['low', 'normal'],
  ['disconnected', 'connected'],
  ['unlocked', 'locked'],
  ['problem', 'ok'],
]

/** @param {Device} it @param {Value} value @param {Page} page */
export const ruleButton = (it, value, page) =>
  it.can_rule &&
  linkButton('Alert…', () => editRule(it, value, page), { ariaLabel: `Alert on ${name(value.name, 40)}` })

/** @param {Device} it @param {Page} page @returns {Promise<Device | undefined>} */
const reload = (it, page) => page.act('GET', address('/devices/{device}', { device: it.id }))

/** The view may not have the last change of the rules yet. @param {Device} it @param {Value} value @param {Page} page */
async function editRule(it, value, page) {
  const current = await reload(it, page)
  if (current) ruleDialog(current, value, page)
}

/** Three usual periods, rounded up to a minute, or 0 if the value does not come regularly. @param {Value} value */
const threePeriods = (value) => Math.ceil((3 * (value.usual_period ?? 0)) / 60) * 60

/** @param {Partial<Rule> | undefined} rule @param {Condition} which */
const ownLimit = (rule, which) =>
  which === 'above' || which === 'below' ? rule?.[`${which}_attribute`] : undefined

/** @param {Rule} rule @param {Condition} which */
const has = (rule, which) => (rule[which] ?? ownLimit(rule, which)) !== undefined

/** @param {Rule | undefined} rule */
const conditionOf = (rule) =>
  rule && /** @type {Condition[]} */ (['above', 'below', 'is', 'silent']).find((one) => has(rule, one))

/** The roles and attributes of a rule's devices, for comparisons. @param {Partial<Rule>} [rule] */
const selectionOf = (rule) =>
  JSON.stringify([rule?.role?.toSorted() ?? [], rule?.attribute?.toSorted() ?? []])

/** The rule on a value with a condition. The API lists a device's own rules first. @param {Device} it @param {Value} value @param {Condition} which */
const similarRule = (it, value, which) =>
  it.rules?.find((rule) => rule.value === value.name && !rule.each && has(rule, which))

/** The rule with which the dialog opens. A limit is of more interest than the rule on its absence. @param {Device} it @param {Value} value */
function ruleOn(it, value) {
  const all = it.rules?.filter((rule) => rule.value === value.name && !rule.each) ?? []
  return all.find((rule) => conditionOf(rule) !== 'silent') ?? all.at(0)
}

/** @param {Device} it @param {Value} value @param {Page} page */
function ruleDialog(it, value, page) {
  const label = name(value.label, 40)
  const conditions = {
    ...(value.numeric && { above: 'is above', below: 'is below' }),
    is: 'is',
    // zigbee2mqtt repeats all values in each message, so only the watch can tell that a device is silent.
    ...(it.type !== 'zigbee' && { silent: 'is not updated' }),
  }
  const edited = ruleOn(it, value)
  /** @type {Condition} */
  let condition = conditionOf(edited) ?? (value.numeric && !statesOf(value).length ? 'above' : 'is')
  let filter = edited?.filter ?? value.filter
  let selection = selectionOf(edited)
  let hasOwnLimits = Boolean(ownLimit(edited, condition))
  /** The stored rule that saving changes. The request names it, so the broker replaces no other. @param {Condition} which */
  const earlier = (which) =>
    it.rules?.find(
      (rule) =>
        rule.value === value.name &&
        !rule.each &&
        has(rule, which) &&
        selectionOf(rule) === selection &&
        (rule.filter ?? value.filter) === filter,
    )
  const opened = dialog({
    title: `Alert me about ${label}`,
    action: 'Save',
    content(redraw) {
      const replaced = earlier(condition)
      const choose = (/** @type {string} */ chosen) => {
        condition = /** @type {Condition} */ (chosen)
        hasOwnLimits = Boolean(ownLimit(edited, condition))
        redraw()
      }
      const widen = (/** @type {Event} */ event) => {
        const form = new FormData(/** @type {HTMLInputElement} */ (event.target).form ?? undefined)
        const fleet = fleetParams(form)
        filter = String(form.get('filter')).trim()
        selection = selectionOf(fleet)
        hasOwnLimits = Boolean(ownLimit(fleet, condition))
        redraw()
      }
      const side = condition === 'above' || condition === 'below' ? condition : undefined
      return [
        h(
          'p',
          'The latest value is ',
          h('b.name', valueText(value)),
          value.meaning && ` (${name(value.value, 40)})`,
          ', from ',
          h('code.name', name(value.topic, 120)),
          '.',
        ),
        h(
          'div.condition',
          field('When it', select(conditions, { name: 'condition', value: condition }, choose)),
          condition === 'silent'
            ? silenceField(value, similarRule(it, value, 'silent'))
            : limitFields(it, condition, value, hasOwnLimits),
        ),
        condition === 'silent'
          ? !value.usual_period &&
            h(
              'p.soft',
              { key: 'rare' },
              'This value is not updated regularly. Choose a time longer than the longest gap between updates.',
            )
          : 'silent' in conditions && !earlier('silent') && alsoSilence(value),
        h(
          'details',
          { key: 'filter', open: Boolean(edited?.filter), input: widen },
          h('summary', 'Apply to other devices too'),
          input('filter', 'Topics', { value: edited?.filter ?? value.filter, required: true }),
          h(
            'small.soft',
            filter === value.filter
              ? 'To cover many devices, enter a filter with + in place of their names, such as tele/+/SENSOR.'
              : 'The rule covers every device that sends this value on these topics.',
          ),
          selectionFields(edited),
          side &&
            h(
              'div',
              { key: side },
              limitAttributeField(side, 'Take each device’s limit from the attribute', {
                value: ownLimit(edited, side),
              }),
            ),
        ),
        condition !== 'silent' &&
          h(
            'details',
            { key: 'time', open: Boolean(edited?.time) },
            h('summary', 'The device buffers its readings'),
            timeFields(edited),
          ),
        replaced && h('p.warn.name', { key: 'replaced' }, `This replaces: ${name(replaced.text)}.`),
      ]
    },
    async run(form) {
      const here = location.hash
      const replaced = () => [earlier(condition)?.text, alsoSilent(form) && earlier('silent')?.text].join()
      const seen = replaced()
      const current = await reload(it, page)
      if (!current) return false
      it = current
      if (replaced() !== seen) {
        page.say('Someone else has changed this rule meanwhile. Review it, and save again.')
        opened.redraw()
        return false
      }
      const stored = await save(it, value, { condition, replaced: earlier(condition) }, form, page)
      if (stored && !it.rules?.length && !it.alert) void askForReceiver(here, page) // after this dialog has closed
      return stored
    },
  })
}

/** @param {string} text @param {string[][]} pairs */
const opposite = (text, pairs) => pairs.find((pair) => pair.includes(text))?.find((one) => one !== text)

/** 0 for true, ON and 1, 1 for their opposites, and otherwise -1. @param {string} text */
const sideOf = (text) => truths.flat().indexOf(text.toLowerCase()) % 2

/**
 * Both states of a value that has two, each with the word that the UI shows. The present state is first if it needs
 * attention, and otherwise its opposite is.
 *
 * @param {Value} it
 * @returns {{ raw: string, word: string }[]}
 */
function statesOf(it) {
  const [meaning] = (it.meaning ?? it.value).toLowerCase().split(' (') // without a remark such as "(outdated)"
  const otherMeaning = opposite(meaning, [...meanings, ...truths])
  const other = opposite(it.value.toLowerCase(), truths)
  if (!other || !otherMeaning || (it.numeric && meaning === it.value)) return []
  /** @param {string} raw @param {string} meaning */
  const state = (raw, meaning) => ({
    raw,
    word: valueText({ ...it, value: raw, unit: '', meaning: meaning === raw ? undefined : meaning }),
  })
  const both = [
    state(it.value, meaning),
    state(/^O(N|FF)$/.test(it.value) ? other.toUpperCase() : other, otherMeaning),
  ]
  return it.alarm || it.low || meanings.some(([first]) => first === meaning) ? both : both.reverse()
}

/** The field for the condition "is". @param {Value} value @param {string | undefined} stored by an earlier rule */
function stateField(value, stored) {
  const states = statesOf(value)
  const words = states.map((it) => it.word)
  const proposed = stored ?? states.at(0)?.raw ?? (value.alarm || value.low ? value.value : '')
  const word = states.find((it) => sideOf(it.raw) === sideOf(proposed))?.word
  return [
    input('is', 'Value', { value: word ?? proposed, list: 'states', required: true, maxLength: 100 }),
    h(
      'datalist',
      { id: 'states' },
      words.map((value) => h('option', { value })),
    ),
    words.length > 0 && h('small.soft', words.join(' or ')),
  ]
}

/** @param {Device} it @param {Condition} condition @param {Value} value @param {boolean} hasOwnLimits */
function limitFields(it, condition, value, hasOwnLimits) {
  // The proposals do not depend on the field Topics, so that typing there changes no other field.
  const earlier = similarRule(it, value, condition)
  const isText = condition === 'is'
  // A field of the type number would silently drop a comma, and a phone's decimal keypad may have no minus.
  const props = {
    value: String(earlier?.[condition] ?? ''),
    required: true,
    disabled: hasOwnLimits,
    maxLength: 100,
  }
  const label = `Limit${value.unit ? ` in ${name(value.unit, 12)}` : ''}`
  const usual = isText ? 0 : 300
  const seconds = earlier ? (earlier.for ?? 0) : usual
  const delay = select(timeChoices([...delays, seconds]), { name: 'for', value: `${seconds}` })
  return [
    isText
      ? h('div', { key: 'text' }, stateField(value, earlier?.is))
      : h('div', { key: condition }, input(condition, label, props)),
    h('div', { key: 'for' }, field('Time', delay)),
  ]
}

/** @param {Value} value @param {Rule | undefined} earlier */
function silenceField(value, earlier) {
  const suggested = earlier?.silent || threePeriods(value) || silences[silences.length - 1]
  const choices = timeChoices([...silences, suggested])
  return h(
    'div',
    { key: 'silent' },
    field('Time', select(choices, { name: 'silent', value: `${suggested}` })),
  )
}

/** A dead sensor never crosses a limit, so a regular value also gets a rule on its absence. @param {Value} value */
function alsoSilence(value) {
  const seconds = threePeriods(value)
  const choices = { ...timeChoices([...silences, seconds]), 0: 'no alert' }
  const control = select(choices, { name: 'also_silent', value: `${seconds}` })
  return h('div', { key: 'also' }, field('Or when it is not updated', control))
}

/** The seconds that were chosen in `alsoSilence`, or 0. @param {FormData} form */
const alsoSilent = (form) => Number(form.get('also_silent'))

/**
 * The broker keeps what the dialog does not show of a replaced rule.
 *
 * @param {Device} it
 * @param {Value} value
 * @param {{ condition: Condition, replaced?: Rule }} chosen
 * @param {FormData} form
 * @param {Page} page
 */
async function save(it, value, { condition, replaced }, form, page) {
  const text = (/** @type {string} */ key) => String(form.get(key)).trim()
  const { role, attribute, ...reading } = fleetParams(form)
  const filter = text('filter') === value.filter ? undefined : text('filter')
  const about = { value: value.name, filter, role, attribute, replace: false }
  const rule = replaced?.probe
  if (condition === 'silent') return storeAlert(it.id, { ...about, rule, silent: `${text('silent')}s` }, page)
  const state = statesOf(value).find(({ word }) => word.toLowerCase() === text(condition).toLowerCase())
  const limit = form.has(condition) && { [condition]: state?.raw ?? text(condition) }
  if (!(await storeAlert(it.id, { ...about, rule, ...reading, ...limit, for: `${text('for')}s` }, page)))
    return false
  const absence = { ...about, severity: replaced?.severity, silent: `${alsoSilent(form)}s` }
  return !alsoSilent(form) || storeAlert(it.id, absence, page)
}
