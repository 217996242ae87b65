// The rules of roles as people write them.

/** Rules in YAML. @param {string} json one rule, or a list */
export const rulesText = (json) =>
  [JSON.parse(json) ?? []]
    .flat()
    .flatMap((rule) =>
      Object.entries(rule).map(([key, value], i) => `${i ? ' ' : '-'} ${key}: ${yaml(value)}`),
    )
    .join('\n')

/**
 * Formats a value as one line of YAML. Everything except an action keyword is written as JSON.
 *
 * @param {unknown} value
 * @returns {string}
 */
const yaml = (value) =>
  Array.isArray(value)
    ? `[${value.map((it) => JSON.stringify(it)).join(', ')}]`
    : ['publish', 'subscribe', 'both'].includes(String(value))
      ? String(value)
      : JSON.stringify(value)
