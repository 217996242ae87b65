import { request } from '../api.js'

/** @import { Page } from '../view.js' */

/**
 * Saves an answer of the API as a file. A link could not send the token.
 *
 * @param {Page} page
 * @param {string} path with parameters
 * @param {string} file its name, unless the answer has one
 */
export async function download(page, path, file) {
  const answer = await request(path).catch((problem) => page.say(problem.detail))
  if (!answer) return
  const named = /filename\*?=(?:utf-8'')?([^;]+)/.exec(answer.headers.get('content-disposition') ?? '')
  save(await answer.blob(), named ? decodeURIComponent(named[1]) : file)
}

/** @param {Blob} content @param {string} file its name */
export function save(content, file) {
  const url = URL.createObjectURL(content)
  const link = document.createElement('a')
  link.href = url
  link.download = file
  link.click()
  URL.revokeObjectURL(url)
}
