// Passwords and tokens that are shown only once stay within reach until they are saved.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { click, looksRight, more, notified, openView, showsAll, textOf, visit } from './browser.js'
import { connect } from './mqtt.js'
import { Program } from './program.js'

test('a secret that is shown only once', async (t) => {
  const program = await Program.start(undefined, ['--identity-enabled'])
  const page = await visit(t, program)
  /** @param {string} selector */
  const textAt = async (selector) =>
    String(await (await page.waitForSelector(selector))?.evaluate((it) => it.textContent))
  const asksBeforeClosing = () =>
    page.evaluate(() => !dispatchEvent(new Event('beforeunload', { cancelable: true })))
  /** Reads the secret in the reminder, and declares it saved. @param {string} what */
  async function recover(what) {
    await showsAll(page, `You have not saved ${what}`)
    assert.ok(await asksBeforeClosing())
    await click(page, '.unsaved summary')
    const text = await textAt('.unsaved pre')
    await click(page, 'button', 'I have saved it')
    await page.waitForSelector('.unsaved', { hidden: true })
    assert.ok(!(await asksBeforeClosing()))
    return text
  }
  /** @param {string} user @param {string} password */
  const logsIn = async (user, password) => (await connect(program.mqtt, user, { user, password })).end()

  await t.test('survives leaving an import', async () => {
    await openView(page, 'add', 'import=1')
    await page.locator('[name=text]').fill('user,plain\nlamp,true')
    await click(page, 'button', 'Check')
    await click(page, 'button', 'Import')
    await showsAll(page, 'Download passwords')
    assert.equal(await page.$('.unsaved'), null)
    await click(page, 'a', 'Show devices')
    await click(page, '.unsaved summary')
    await looksRight(page, 'unsaved')
    await click(page, '.unsaved summary')
    const [user, password] = (await recover('the passwords')).split('\n')[1].split(',')
    await logsIn(user, password)
  })

  await t.test('is not created by an import that is cancelled', async () => {
    const rows = Array.from({ length: 5000 }, (_, i) => `meter${i},a-long-password-${i}`)
    await openView(page, 'add', 'import=1')
    await page.locator('[name=text]').fill(['user,password', 'valve,', ...rows].join('\n'))
    await click(page, 'button', 'Check')
    await click(page, 'button', 'Import')
    await showsAll(page, 'of 5,000 passwords hashed')
    await click(page, 'button', 'Cancel')
    await click(page, 'button', 'Check')
    await showsAll(page, 'This would import', 'Unchanged: 0.')
    assert.ok(!(await asksBeforeClosing()))
    assert.doesNotMatch(await program.ctl('user', 'list'), /valve|meter/)
    await openView(page, 'now')
  })

  await t.test('survives "Add another"', async () => {
    await openView(page, 'add')
    await click(page, '[name=kind][value=tasmota]')
    await page.locator('[name=user]').fill('plug')
    await click(page, 'button', 'Add')
    const settings = await textAt('.secret pre')
    await click(page, 'button', 'Add another')
    assert.ok(settings.includes(await recover('the password of plug')))
  })

  await t.test('survives leaving a device, and a logout asks first', async () => {
    await openView(page, 'device', 'name=lamp')
    await showsAll(page, 'Replace…')
    await more(page, 'New password…')
    await click(page, 'dialog button', 'Create password')
    await page.waitForSelector('.secret pre')
    await openView(page, 'now')
    await click(page, 'button', 'Log out')
    await showsAll(page, 'You will lose the password of lamp')
    await page.keyboard.press('Escape')
    await logsIn('lamp', await recover('the password of lamp'))
  })

  await t.test(
    'shares one reminder with the others, which ends with a login, a removal or a download',
    async () => {
      const users = ['oven', 'fan', 'pump']
      await openView(page, 'add')
      for (const user of users) {
        await click(page, '[name=kind][value=other]')
        await page.locator('[name=user]').fill(user)
        await click(page, '[name=plain]')
        await click(page, 'button', 'Add')
        await showsAll(page, 'Not connected yet')
        await click(page, 'button', 'Add another')
      }
      await openView(page, 'now')
      await openView(page, 'add', 'import=1')
      await page.locator('[name=text]').fill('user\nboiler')
      await click(page, 'button', 'Check')
      await click(page, 'button', 'Import')
      await click(page, 'a', 'Show devices')
      await showsAll(page, 'You have not saved the password of oven and 3 more yet.')
      assert.equal((await page.$$('.unsaved')).length, 1)
      await click(page, '.unsaved summary')
      await looksRight(page, 'unsaved-several')
      await logsIn('oven', await textAt('.unsaved pre'))
      await showsAll(page, 'the password of fan and 2 more')
      await program.ctl('user', 'remove', 'fan')
      await showsAll(page, 'the password of pump and 1 more')
      const session = await page.createCDPSession()
      await session.send('Browser.setDownloadBehavior', { behavior: 'allow', downloadPath: program.folder })
      await click(page, '.unsaved button', 'Download')
      await showsAll(page, 'You have not saved the password of pump yet.')
      await click(page, 'button', 'I have saved it')
      assert.ok(!(await asksBeforeClosing()))
    },
  )

  await t.test('outlasts a login with the old password, which the page says still works', async () => {
    const old = JSON.parse(await program.ctl('user', 'add', 'gate', '--plain', '--json')).password
    await logsIn('gate', old)
    await openView(page, 'device', 'name=gate')
    await more(page, 'New password…')
    await click(page, 'dialog button', 'Create password')
    await showsAll(page, 'The old password still works')
    await looksRight(page, 'old-password')
    await logsIn('gate', old)
    await openView(page, 'now')
    await showsAll(page, 'You have not saved the password of gate')
    await click(page, '.unsaved summary')
    await logsIn('gate', await textAt('.unsaved pre'))
    await page.waitForSelector('.unsaved', { hidden: true })
  })

  await t.test('survives the next token, and needs no reminder once it is copied', async () => {
    const origin = new URL(page.url()).origin
    await page.browserContext().overridePermissions(origin, ['clipboard-sanitized-write'])
    await openView(page, 'tokens')
    const tokens = []
    for (const name of ['first', 'second']) {
      await page.locator('[name=name]').fill(name)
      await click(page, 'button', 'Add a token')
      await showsAll(page, `The token ${name}`)
      tokens.push(await textAt('.secret pre'))
    }
    await click(page, 'button', 'Copy')
    await notified(page, 'Copied.')
    await openView(page, 'now')
    assert.equal(await recover('the token first'), tokens[0])
    assert.doesNotMatch(await textOf(page), /not saved/)
  })
})
