// Starts Chromium for the tests.
import assert from 'node:assert/strict'
import { readFile } from 'node:fs/promises'
import { join } from 'node:path'
import puppeteer from 'puppeteer-core'
import { patience, until } from './program.js'

/** @import { Program } from './program.js' */
/** @import { Browser, BrowserContext, Page } from 'puppeteer-core' */

const axe = await readFile(new URL('../node_modules/axe-core/axe.min.js', import.meta.url), 'utf8')

/**
 * Starts a browser that reaches nothing but this machine. It also knows that under the name mqtt.test.
 *
 * Chromium comes from the path, or from CHROMIUM.
 */
export const launch = () =>
  puppeteer.launch({
    executablePath: process.env.CHROMIUM ?? '/usr/bin/chromium',
    args: [
      '--host-resolver-rules=MAP mqtt.test 127.0.0.1, MAP * ~NOTFOUND, EXCLUDE 127.0.0.1',
      '--disable-background-networking',
      '--disable-component-update',
      '--disable-quic',
      '--disable-sync',
      '--no-first-run',
      // Chromium does not start as root otherwise.
      ...(process.getuid?.() === 0 ? ['--no-sandbox'] : []),
    ],
    timeout: patience,
    protocolTimeout: 2 * patience,
  })

/** Returns a function that sends a request as the visitor of the page. @param {Page} page */
export const asker =
  (page) =>
  (/** @type {string} */ path, method = 'GET', /** @type {unknown} */ body = undefined) =>
    page.evaluate(
      async (method, path, body) =>
        (await import(new URL('js/api.js', document.baseURI).href)).send(method, path, body),
      method,
      path,
      body,
    )

/** Opens a tab. It records notices, since they disappear after some seconds. @param {Browser | BrowserContext} browser */
export async function newPage(browser) {
  const page = await browser.newPage()
  page.setDefaultTimeout(patience)
  page.on('dialog', (it) => it.type() === 'beforeunload' && it.accept()) // a password is not saved yet
  await page.evaluateOnNewDocument(() => {
    const notices = new Set()
    Object.assign(globalThis, { notices })
    new MutationObserver(() => notices.add(document.querySelector('.notices')?.textContent ?? '')).observe(
      document,
      { subtree: true, childList: true, characterData: true },
    )
  })
  return page
}

/** Waits until the page has shown a notice with this text. @param {Page} page @param {string} text */
export const notified = (page, text) =>
  until(`the page says ${text}`, async () => {
    const all = await page.evaluate(() => [.../** @type {any} */ (globalThis).notices].join('\n'))
    if (!all.includes(text)) throw new Error(all)
    return true
  })

/**
 * Clicks an element as soon as a mouse could. It aims and clicks in one step, since live data moves elements.
 *
 * @param {Page} page
 * @param {string} selector
 * @param {string} [label] its text
 */
export const click = (page, selector, label) =>
  until(`${selector} ${label ?? ''} can be clicked`, () =>
    page.evaluate(
      (selector, label) => {
        for (const it of document.querySelectorAll(selector)) {
          if (!(it instanceof HTMLElement) || it.matches(':disabled, [aria-disabled=true]')) continue
          if (label && it.innerText.trim() !== label) continue
          it.scrollIntoView({ block: 'center' })
          const { x, y, width, height } = it.getBoundingClientRect()
          if (!it.contains(document.elementFromPoint(x + width / 2, y + height / 2))) continue
          it.focus()
          it.click()
          return true
        }
        return false
      },
      selector,
      label,
    ),
  )

/** Fills the fields of a time. @param {Page} page @param {string} key @param {string} local a date, or a date, T and a time */
export async function enterTime(page, key, local) {
  await page.waitForSelector(`.moment [name=${key}]`)
  await page.$eval(
    `.moment:has([name=${key}])`,
    (group, values) => {
      for (const [i, input] of group.querySelectorAll('input').entries()) input.value = values[i] ?? ''
      group.dispatchEvent(new Event('change'))
    },
    local.split('T'),
  )
}

/** Chooses an entry of the menu More. @param {Page} page @param {string} label */
export async function more(page, label) {
  await click(page, '.menu:not([open]) summary')
  await click(page, '.menu button', label)
}

/** What the page shows, with single spaces. @param {Page} page */
export const textOf = (page) => page.$eval('body', (body) => body.innerText.replace(/\s+/g, ' '))

/** Waits until the page shows all these texts. @param {Page} page @param {string[]} wanted */
export const showsAll = (page, ...wanted) =>
  until(`the page shows ${wanted.join(', ')}`, async () => {
    const all = await textOf(page)
    const missing = wanted.filter((one) => !all.includes(one))
    if (missing.length) throw new Error(`missing ${missing} in: ${all.slice(0, 2000)}`)
    return true
  })

/** @param {Page} page @param {string} name @param {string} [params] */
export async function openView(page, name, params) {
  await page.evaluate((hash) => void (location.hash = hash), `#/${name}${params ? `?${params}` : ''}`)
  await page.waitForSelector(`main.${name} .view > :not(.waiting)`)
}

/**
 * Calls f with each error in the page's console, apart from answers that the page expects. It asks for parts that are
 * turned off and for devices that are gone, and the browser reports those answers while the page polls.
 *
 * @param {Page} page
 * @param {(error: string) => void} f
 */
export function onConsoleError(page, f) {
  page.on('console', (message) => {
    const url = message.location().url ?? ''
    const expected = /status of 40[349]/.test(message.text()) && /\/api\/v1\/(?!stream)/.test(url)
    if (message.type() === 'error' && !expected) f(`${message.text()} ${url}`)
  })
}

/** Serious faults that axe finds in the page. @param {Page} tab */
export async function accessibility(tab) {
  await tab.evaluate(axe)
  const { violations } = await tab.evaluate(() => /** @type {any} */ (globalThis).axe.run())
  return violations
    .filter((/** @type {any} */ it) => ['serious', 'critical'].includes(it.impact))
    .map(
      (/** @type {any} */ it) =>
        `${it.id}: ${it.nodes.map((/** @type {any} */ node) => `${node.html.slice(0, 200)} ${node.failureSummary}`).join('; ')}`,
    )
}

/**
 * Presses Tab through the view. Returns what a mouse can use but the key has not reached, and what showed no focus.
 *
 * @param {Page} page
 */
export async function beyondKeyboard(page) {
  const walk = await page.evaluateHandle(() => {
    const main = /** @type {HTMLElement} */ (document.querySelector('main'))
    const usable = [...main.querySelectorAll('*')].filter(
      (it) =>
        it.matches('a[href], button, input, select, textarea') || getComputedStyle(it).cursor === 'pointer',
    )
    main.focus()
    return { main, usable, reached: new Set(), unmarked: /** @type {Element[]} */ ([]) }
  })
  for (let inside = true, presses = 0; inside && presses < 500; presses++) {
    await page.keyboard.press('Tab')
    inside = await walk.evaluate(({ main, reached, unmarked }) => {
      const it = document.activeElement
      if (!it || !main.contains(it)) return false
      reached.add(it)
      const around = [it, it.closest('label'), it.parentElement]
      if (!around.some((one) => one && getComputedStyle(one).outlineStyle !== 'none')) unmarked.push(it)
      return true
    })
  }
  return walk.evaluate(({ usable, reached, unmarked }) => {
    // The arrow keys move within a group of options, and a row does what its link does.
    const isReached = (/** @type {Element} */ it) => {
      const whole = it.closest('fieldset:has([type=radio])') ?? it.closest('label, tr, li') ?? it
      const own = it.matches('a[href], button, select, textarea, input:not([type=radio])')
      return own ? reached.has(it) : [...reached].some((one) => one.contains(it) || whole.contains(one))
    }
    const missed = usable.filter((it) => it.checkVisibility() && !it.closest(':disabled') && !isReached(it))
    return [...missed, ...unmarked].map((it) => it.outerHTML.slice(0, 200))
  })
}

/**
 * Starts a browser for one test, and logs in as an administrator. An error in the page fails the test.
 *
 * @param {import('node:test').TestContext} t
 * @param {Program} program it is removed at the end
 */
export async function visit(t, program) {
  t.after(() => program.remove())
  const browser = await launch()
  t.after(() => browser.close())
  const page = await newPage(browser)
  /** @type {string[]} */
  const faults = []
  page.on('pageerror', (error) => faults.push(String(error)))
  t.after(() => assert.deepEqual(faults, []))
  await page.setViewport({ width: 1280, height: 900 })
  await logIn(page, program)
  return page
}

/** Opens a login link. It accepts the warning about a certificate of the broker's own, as a user does. @param {Page} page @param {Program} program */
export async function logIn(page, program) {
  try {
    await page.goto(String((await program.ctl('open')).match(/http\S+/)?.[0]))
  } catch (error) {
    if (!String(error).includes('ERR_CERT_AUTHORITY_INVALID')) throw error
    await page.locator('#details-button').click()
    await page.locator('#proceed-link').click()
  }
  await page.waitForSelector('main.now .view h1')
}

/**
 * Checks that the page fits a phone and a desktop, and is accessible in both themes. If SCREENSHOTS names a folder, it
 * gets a picture of each.
 *
 * @param {Page} page
 * @param {string} name of the pictures
 */
export async function looksRight(page, name) {
  for (const [width, theme] of /** @type {const} */ ([
    [390, 'light'],
    [390, 'dark'],
    [1366, 'dark'],
    [1366, 'light'],
  ])) {
    await page.setViewport({ width, height: 900 })
    await page.emulateMediaFeatures([{ name: 'prefers-color-scheme', value: theme }])
    await until(`${name} fits into ${width} px`, () =>
      page.evaluate(() => document.documentElement.scrollWidth <= innerWidth),
    )
    if ((width === 390) === (theme === 'dark')) assert.deepEqual(await accessibility(page), [], name)
    const folder = process.env.SCREENSHOTS
    if (folder) await page.screenshot({ path: join(folder, `${name}-${width}-${theme}.png`), fullPage: true })
  }
}
