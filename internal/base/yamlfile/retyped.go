package yamlfile

import (
	"fmt"
	"strings"
)

// Retyped returns the texts that stand in the file as a boolean or a number, without quotes. They are
// no errors, because they are read as they are written. But if a YAML 1.1 tool such as Helm has
// rewritten the file, false may have been no, 1.1 may have been 1.10, and 83 may have been 0123.
func (r *Report) Retyped() Faults { return r.retyped }

const booleanWords = "which Helm also makes of no, off, n, yes, on and y"

// noteRetypedText takes the value of a text field that has no quotes.
func (r *Report) noteRetypedText(path, text string) {
	switch {
	case text == "true" || text == "false":
		r.noteRetyped(path, fmt.Sprintf("needs a text, but is the boolean %s, %s", text, booleanWords), "put the value in quotes")
	case isWrittenNumber(text):
		r.noteRetyped(path, fmt.Sprintf("needs a text, but is the number %s, whose spelling Helm may have changed", text), "put the value in quotes")
	}
}

// noteRetypedName takes the name of a header, parameter or the like. Helm puts every name in quotes
// that it has converted, so only these two reveal it.
func (r *Report) noteRetypedName(path, name string) {
	if name == "true" || name == "false" {
		r.noteRetyped(path, fmt.Sprintf("has the name %s, %s", name, booleanWords), "put the name that you mean in quotes")
	}
}

func (r *Report) noteRetyped(path, what, fix string) {
	r.retyped = append(r.retyped, r.Place(path).Fault(r.redactPath(path), what, fix))
}

// isWrittenNumber reports whether s is a number as Helm writes one, such as 83, -1.5 or 1.2e+23.
func isWrittenNumber(s string) bool {
	mantissa, power, scaled := strings.Cut(strings.TrimPrefix(s, "-"), "e")
	if !scaled {
		return isNumber(mantissa)
	}
	powerHasSign := strings.ContainsAny(power, "+-")
	return isNumber(mantissa) && powerHasSign && isNumber(strings.TrimLeft(power, "+-"))
}
