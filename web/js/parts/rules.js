// The rules of roles as people write them.

/** Rules in YAML. @param {string} json one rule, or a list */
export const rulesText = (json) =>
  [JSON.parse(json) ?? []]
    .flat()
    .flatMap((rule) =>
      Object.entries(rule).map(([key, value], i) => `${i ? ' ' : '-'} ${key}: ${yaml(value)}`),
    )
    .join('\n')

/** A value in one line. What is not one of these words is quoted, as in JSON. @param {unknown} value @returns {string} */
const yaml = (value) =>
  Array.isArray(value)
    ? `[${value.map((it) => JSON.stringify(it)).join(', ')}]`
    : ['publish', 'subscribe', 'both'].includes(String(value))
      ? String(value)
      : JSON.stringify(value)
