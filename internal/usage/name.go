package usage

import (
	"fmt"
	"strings"
	"unicode"
	"unicode/utf8"
)

// Printable percent-encodes the characters of a client-supplied name that are invisible, or could
// be interpreted by a terminal or a web page. Letters and digits of all scripts and common
// punctuation are kept.
func Printable(name string) string { return encode(name, "-@+~ ,'&()=") }

// Field is like Printable, for a CSV field. The result needs no quoting, and a spreadsheet cannot
// interpret it as a formula.
func Field(name string) string { return encode(name, "-@+~") }

// encode percent-encodes name. The characters in inner are left unencoded, except in the first
// position.
func encode(name, inner string) string {
	var b strings.Builder
	for i := 0; i < len(name); {
		r, size := utf8.DecodeRuneInString(name[i:])
		plain := unicode.IsLetter(r) || unicode.IsDigit(r) || strings.ContainsRune("._:/", r)
		if !plain && i > 0 { // these may follow another character, but not begin the name
			plain = strings.ContainsRune(inner, r) || unicode.IsMark(r)
		}
		invisible := unicode.In(r, unicode.Other_Default_Ignorable_Code_Point, unicode.Variation_Selector) || name[i:] == " " || strings.HasPrefix(name[i:], "  ")
		if plain && !invisible {
			b.WriteRune(r)
		} else {
			for _, c := range []byte(name[i : i+size]) {
				fmt.Fprintf(&b, "%%%02X", c)
			}
		}
		i += size
	}
	return b.String()
}
