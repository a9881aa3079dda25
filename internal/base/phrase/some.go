package phrase

import (
	"fmt"
	"strings"
)

// Some is like [List] for up to nine names. For more names, it returns the first five and the
// number of the remaining names.
func Some(names []string) string {
	const all, first = 9, 5
	if len(names) <= all {
		return List(names)
	}
	return fmt.Sprintf("%s and %d more", strings.Join(names[:first], ", "), len(names)-first)
}
