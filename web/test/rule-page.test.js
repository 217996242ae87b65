// The page of a rule shows the values that it checks.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { asker, click, looksRight, openView, showsAll, textOf, visit } from './browser.js'
import { Program, until } from './program.js'

test('the page of a rule', async (t) => {
  const program = await Program.init('tcp')
  const page = await visit(t, program)
  const ask = asker(page)
  /** @param {string} device @param {number} temp */
  const report = (device, temp) =>
    ask('/publish', 'POST', { topic: `cold/${device}`, payload: JSON.stringify({ temp, door: 0 }) })
  /** @param {string} name @param {string} field */
  const addRule = (name, field) =>
    program.ctl(
      'probe',
      'add',
      name,
      '--kind',
      'value',
      '--subscribe',
      'cold/+',
      '--field',
      field,
      '--above',
      '-15',
    )
  const rows = () =>
    page.$$eval('.checked tbody tr', (all) => all.map((it) => it.innerText.replace(/\s+/g, ' ').trim()))

  for (let i = 0; i < 30; i++) await report(`freezer-${i}`, -20 - i)
  await report('<b>chiller', -18)
  await addRule('warm', 'temp')
  await addRule('mistyped', 'temperature')
  await report('<b>chiller', -9)
  await report('freezer-7', -12)

  await t.test('it lists all devices, the worst first, below a chart with the limit', async () => {
    await openView(page, 'probe', 'probe=warm')
    await showsAll(page, 'Alert for 2 devices', '31 values', 'Values in trouble', 'Limit -15')
    const [first, second, third] = await rows()
    assert.match(first, /<b>chiller temp -9 .* ago above -15 Since /)
    assert.match(second, /freezer-7 temp -12 /)
    assert.match(third, /freezer-0 temp -20 .* ago above -15$/)
    assert.equal((await page.$$('.band i')).length, 2)
    await looksRight(page, 'rule')
    await click(page, 'button', 'Last')
    await until('the last page is shown', async () => (await rows()).at(-1)?.includes('freezer-29'))
  })

  await t.test('a spell stays in the timeline after its end', async () => {
    await program.ctl('probe', 'forget', 'warm', '--device', 'freezer-7')
    await report('freezer-7', -25)
    await page.locator('[type=search]').fill('Freezer-7')
    await until('the spell is shown', async () =>
      /^\S* ?freezer-7 temp -25 .* for \d/.test((await rows()).join('\n')),
    )
    assert.equal((await page.$$('.band i')).length, 1)
  })

  await t.test('a rule that has read nothing names the fields that there are', async () => {
    await openView(page, 'probe', 'probe=mistyped')
    await showsAll(page, 'This rule has no value to check.', 'Its topics carry these fields: door, temp')
  })

  await t.test('a token with an invisible character is refused, and not stored', async () => {
    await page.evaluate(() => localStorage.clear())
    await page.reload()
    await page.locator('#token').fill('abc\u200b')
    await click(page, 'button', 'Log in')
    await showsAll(page, 'This is not a token')
    assert.equal(await page.evaluate(() => localStorage.getItem('myelin-token')), null)
    assert.doesNotMatch(await textOf(page), /Retrying/)
  })
})
