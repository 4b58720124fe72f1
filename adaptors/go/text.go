// The text of a message in a report.

package rafture

import (
	"fmt"
	"reflect"
	"slices"
	"strings"
)

const (
	elementsMax = 4
	depthMax    = 8
)

// Describe shows the exported fields of a value, without those that are named in `hidden`.
// Unlike %+v it prints no address and calls no method, so it cannot make two runs differ.
func Describe(value any, hidden ...string) string { return describe(reflect.ValueOf(value), hidden, 0) }

func describe(value reflect.Value, hidden []string, depth int) string {
	var parts []string
	inner := func(part reflect.Value) string { return describe(part, hidden, depth+1) }
	switch kind := value.Kind(); {
	case depth > depthMax:
		return "…"
	case kind == reflect.Invalid:
		return "nil"
	case kind == reflect.Pointer || kind == reflect.Interface:
		return inner(value.Elem())
	case kind == reflect.Struct:
		for i := range value.NumField() {
			if field := value.Type().Field(i); field.IsExported() && !slices.Contains(hidden, field.Name) {
				parts = append(parts, field.Name+":"+inner(value.Field(i)))
			}
		}
		return "{" + strings.Join(parts, " ") + "}"
	case kind == reflect.Slice && value.Type().Elem().Kind() == reflect.Uint8:
		return fmt.Sprintf("(%d bytes)", value.Len())
	case kind == reflect.Slice || kind == reflect.Array:
		for i := range min(value.Len(), elementsMax) {
			parts = append(parts, inner(value.Index(i)))
		}
		if value.Len() > elementsMax {
			parts = append(parts, fmt.Sprintf("and %d more", value.Len()-elementsMax))
		}
		return "[" + strings.Join(parts, " ") + "]"
	case kind == reflect.Map:
		return fmt.Sprintf("(%d keys)", value.Len())
	case kind == reflect.Bool:
		return fmt.Sprint(value.Bool())
	case value.CanInt():
		return fmt.Sprint(value.Int())
	case value.CanUint():
		return fmt.Sprint(value.Uint())
	case value.CanFloat():
		return fmt.Sprint(value.Float())
	}
	return value.String()
}
