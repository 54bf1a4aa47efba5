package policy

import (
	"slices"
	"strings"
	"unicode"
)

// Normalize maps all spellings of a key part that a backend treats as equal to one canonical
// spelling. It is idempotent.
func (s Source) Normalize(part string) string {
	switch part = strings.TrimFunc(part, isBlank); {
	case s.From == Path && len(part) > 1:
		return strings.ToLower(strings.TrimSuffix(part, "/"))
	case s.From == Query: // backends disagree on whether + means a space
		return strings.ReplaceAll(part, " ", "+")
	case strings.EqualFold(s.Name, "Authorization"):
		return credentials(part)
	}
	return part
}

// credentials returns the word after a scheme such as Bearer. Backends ignore the scheme's case,
// and many ignore further words.
func credentials(value string) string {
	at := strings.IndexFunc(value, isBlank)
	if at < 0 {
		return value
	}
	value = strings.TrimLeftFunc(value[at:], isBlank)
	if end := strings.IndexFunc(value, isBlank); end >= 0 {
		return value[:end]
	}
	return value
}

// isBlank covers what the trim functions of common languages remove.
func isBlank(r rune) bool { return r <= ' ' || unicode.IsSpace(r) || r == '\ufeff' }

// AppendPart appends a key part that is not the last, followed by the separator. Escaping
// distinguishes the parts "a,b" and "c" from the parts "a" and "b,c".
func AppendPart(to []byte, part string) []byte {
	for i := range len(part) {
		switch c := part[i]; c {
		case Separator[0]:
			to = append(to, "%2C"...)
		case '%':
			to = append(to, "%25"...)
		default:
			to = append(to, c)
		}
	}
	return append(to, Separator...)
}

// OnlyEnvoy reports whether the limit reads an Envoy descriptor, which other frontends do not have.
func (l *Limit) OnlyEnvoy() bool {
	return !slices.ContainsFunc(l.Matches(), func(m Match) bool { return len(m.Descriptor) == 0 }) ||
		slices.ContainsFunc(l.Per, func(s Source) bool { return s.From == Descriptor })
}
