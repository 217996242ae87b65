// A person in front of the page: they read it, click and type, and never open an address or call the API.
import { join } from 'node:path'
import { click, logIn, newPage, showsAll, textOf } from './browser.js'
import { until } from './program.js'

/** @import { Browser, Page } from 'puppeteer-core' */
/** @import { Program } from './program.js' */

export class Person {
  /** @param {Page} page @param {string} name of the pictures */
  constructor(page, name) {
    this.page = page
    this.name = name
  }

  /**
   * Opens the program's link in a window that shares nothing with the others. An error in the page fails the test.
   *
   * @param {import('node:test').TestContext} t
   * @param {Browser} browser
   * @param {Program} program
   * @param {string} name
   * @param {number} width
   */
  static async arrive(t, browser, program, name, width) {
    const context = await browser.createBrowserContext({
      downloadBehavior: { policy: 'allow', downloadPath: program.folder },
    })
    const page = await newPage(context)
    /** @type {unknown[]} */
    const faults = []
    page.on('pageerror', (error) => faults.push(error))
    t.after(async () => {
      await context.close()
      if (faults.length) throw faults[0]
    })
    await page.setViewport({ width, height: width < 600 ? 844 : 768 })
    await logIn(page, program)
    return new Person(page, `${name}-${width}`)
  }

  /** Follows the rail to a destination, and there a tab. @param {string} destination @param {string} [tab] */
  async goes(destination, tab) {
    if (destination === 'Now') await click(this.page, '.rail li:first-child a')
    else await click(this.page, '.rail a', destination)
    if (tab) await click(this.page, '.tabs a', tab)
  }

  /** Clicks the links, buttons or choices with these texts in turn. @param {string[]} labels */
  async clicks(...labels) {
    for (const label of labels) await click(this.page, 'a, button, label, summary', label)
  }

  /** Types into the fields whose labels begin with the keys. @param {Record<string, string>} texts */
  async types(texts) {
    for (const [label, text] of Object.entries(texts)) {
      await until(`there is a field ${label}`, () => this.page.evaluate(selectField, label))
      await this.page.keyboard.type(text)
    }
  }

  /** Chooses from a drop-down list by the first letters of an entry. @param {string} label @param {string} entry */
  async chooses(label, entry) {
    await until(`${label} offers ${entry}`, () =>
      this.page.$eval(`select[aria-label="${label}"]`, (it, entry) => it.innerText.includes(entry), entry),
    )
    await this.page.type(`select[aria-label="${label}"]`, entry)
  }

  /** Waits for texts on a page that needs no scrolling to the side. @param {string[]} texts */
  async sees(...texts) {
    await showsAll(this.page, ...texts)
    await until(`the page with ${texts} fits`, () =>
      this.page.evaluate(() => document.documentElement.scrollWidth <= innerWidth),
    )
  }

  /** The first group of a pattern in the page. @param {RegExp} pattern */
  reads(pattern) {
    return until(`the page shows ${pattern}`, async () => pattern.exec(await textOf(this.page))?.[1])
  }

  /** Writes a picture, if SCREENSHOTS names a folder. @param {string} step */
  async pauses(step) {
    const folder = process.env.SCREENSHOTS
    if (folder) await this.page.screenshot({ path: join(folder, `${this.name}-${step}.png`), fullPage: true })
  }
}

/** Runs in the page. @param {string} label */
function selectField(label) {
  for (const it of document.querySelectorAll('input, textarea')) {
    const field = /** @type {HTMLInputElement} */ (it)
    const names = [field.ariaLabel, ...[...(field.labels ?? [])].map((one) => one.innerText.trim())]
    if (!field.checkVisibility() || !names.some((name) => name?.startsWith(label))) continue
    field.focus()
    field.select()
    return true
  }
  return false
}
