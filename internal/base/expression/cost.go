package expression

import (
	"reflect"
	"strings"
	"unicode/utf8"
)

// resultOperation names the final step of an evaluation in the memory accounting. That step is charged for the memory
// needed to encode the expression's result.
const resultOperation = "its result"

// elementCost is about the memory of one element in a list or a map.
const elementCost = 16

// costOf returns a function that estimates the size of an operation's result, in bytes, without building it. The
// function needs at least one operand. An operand of the wrong type costs nothing, because the operation then fails.
//
// costOf returns nil if the operation builds nothing large, or if the expression language already limits it.
func costOf(operation string) func(operands []any) int64 {
	switch operation {
	case "+":
		return func(x []any) int64 { return textLength(x, 0) + textLength(x, 1) }
	case "upper", "lower", "toBase64", "fromBase64":
		return func(x []any) int64 { return textLength(x, 0) * 3 / 2 }
	case "repeat":
		return func(x []any) int64 { return textLength(x, 0) * limitedBy(x, 1, maxMemory) }
	case "replace":
		return func(x []any) int64 { return textLength(x, 0) + limitedBy(x, 3, occurrences(x))*textLength(x, 2) }
	case "split", "splitAfter":
		return func(x []any) int64 { return limitedBy(x, 2, occurrences(x)+1) * elementCost }
	case "join":
		return func(x []any) int64 { return encodedCost(x[:1]) + elements(x[:1])*textLength(x, 1) }
	case "concat", "uniq", "keys", "values":
		return func(x []any) int64 { return elements(x) * elementCost }
	case "toPairs", "fromPairs", "groupBy":
		return func(x []any) int64 { return elements(x) * 4 * elementCost }
	case "matches":
		return patternCost
	case "fromJSON":
		return decodedCost
	case "string", "toJSON", "flatten", "median", resultOperation:
		return encodedCost
	}
	return nil
}

// textAt returns operand i, or "" if it is missing or is not a string.
func textAt(operands []any, i int) string {
	if i >= len(operands) {
		return ""
	}
	text, _ := operands[i].(string)
	return text
}

func textLength(operands []any, i int) int64 { return int64(len(textAt(operands, i))) }

// occurrences returns how often the first operand contains the second.
func occurrences(operands []any) int64 {
	return int64(strings.Count(textAt(operands, 0), textAt(operands, 1)))
}

// limitedBy caps n at the value of operands[i], an optional maximum count. It returns n unchanged if that operand is
// missing, negative or not a number.
func limitedBy(operands []any, i int, n int64) int64 {
	if i >= len(operands) {
		return n
	}
	v := reflect.ValueOf(operands[i])
	if !v.CanInt() && !v.CanUint() && !v.CanFloat() {
		return n
	}
	count := v.Convert(reflect.TypeFor[float64]()).Float()
	if count >= 0 && count < float64(n) {
		return int64(count)
	}
	return n
}

// elements returns the number of elements in the operands that are lists or maps.
func elements(operands []any) (n int64) {
	for _, operand := range operands {
		switch v := reflect.ValueOf(operand); v.Kind() {
		case reflect.Slice, reflect.Array, reflect.Map:
			n += int64(v.Len())
		}
	}
	return n
}

// decodedCost estimates the memory needed to decode the JSON in the first operand.
func decodedCost(operands []any) int64 {
	const objectCost = 16 * elementCost
	text := textAt(operands, 0)
	values := int64(strings.Count(text, ",") + strings.Count(text, "["))
	objects := int64(strings.Count(text, "{"))
	return int64(len(text)) + values*2*elementCost + objects*objectCost
}

// encodedCost estimates the length of the operands as indented JSON. It stops counting above maxMemory.
func encodedCost(operands []any) int64 {
	var length encodedLength
	for _, operand := range operands {
		length.add(reflect.ValueOf(operand), 0)
	}
	return int64(length)
}

type encodedLength int64

// add adds the estimated encoded length of v. The indentation grows with depth, so maxMemory also bounds the recursion.
func (n *encodedLength) add(v reflect.Value, depth int) {
	if v.Kind() == reflect.Interface {
		v = v.Elem()
	}
	*n += encodedLength(elementCost + 2*depth)
	switch v.Kind() {
	case reflect.String:
		n.addText(v.String())
	case reflect.Slice, reflect.Array:
		if v.Type().Elem().Kind() == reflect.Uint8 {
			*n += 2 * encodedLength(v.Len())
			return
		}
		for i := 0; i < v.Len() && *n <= maxMemory; i++ {
			n.add(v.Index(i), depth+1)
		}
	case reflect.Map:
		for entry := v.MapRange(); *n <= maxMemory && entry.Next(); {
			n.add(entry.Key(), depth+1)
			n.add(entry.Value(), depth+1)
		}
	case reflect.Struct: // $env
		for i := 0; i < v.NumField() && *n <= maxMemory; i++ {
			n.add(v.Field(i), depth+1)
		}
	}
}

// addText adds the encoded length of text, allowing for characters that JSON escapes as \uXXXX.
func (n *encodedLength) addText(text string) {
	*n += encodedLength(len(text))
	for _, r := range text {
		if r < ' ' || r == '<' || r == '>' || r == '&' || r == utf8.RuneError {
			*n += 5
		}
	}
}
