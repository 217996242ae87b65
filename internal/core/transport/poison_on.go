//go:build poison || race

package transport

const poison = true
