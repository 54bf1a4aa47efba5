package teams

import (
	"crypto/sha256"
	"regexp"
	"slices"
	"strings"
	"unicode"
)

// This file distinguishes keys from placeholders and other text that people leave in the key
// column. A real key has at least one part that is neither a word nor a number. Other text is
// classified by its form, in any language. The word lists only settle ambiguous cases, such as
// whether several words are a passphrase or an instruction.

var (
	dateShape = regexp.MustCompile(`^(\d{4}[-/.]\d\d?([-/.]\d\d?)?(T[\d:.+-]+Z?)?|\d\d?[-/.](\d\d?|[A-Za-z]{3,9})[-/.]\d{2,4}|(\d\d?|[A-Za-z]{3}|[QH]\d)[/.]\d{4}` +
		`|(?i:jan|feb|mar|apr|may|jun|jul|aug|sep|oct|nov|dec|q\d)-\d{2,4}|\d\d?:\d\d(:\d\d)?|20\d\d(0\d|1[0-2])[0-3]\d|20\d\d)$`)
	amountShape  = regexp.MustCompile(`^(\$[\d.,]+[kKM]?(/\w+)?|[\d.,]+[kKM]?/[a-z]+|[\d.,]+[%$])$`)
	addressShape = regexp.MustCompile(`^((mailto:)?[\w.+-]+@[\w-]+(\.[\w-]+)*\.[A-Za-z]{2,}|@[A-Za-z.-]+|[a-z]+://.*|(env|file|vault|arn|os\.environ)[:/].+` +
		`|(~|\.\.?)?(/[a-z_.-]{2,}){2,}|[\w./-]+\.(key|txt|env|pem))$`)
	templateShape = regexp.MustCompile("^(\\$[{(].*|\\{\\{.*|\\$([A-Z][A-Z\\d_]*|[a-z_]+)|%\\w+%|__[A-Z_]+__|[<\\[({`]+[\\w./+=:-]*[>\\])}`]+|[A-Z]+(_[A-Z]+)*_(KEY|TOKEN|SECRET))$")
	maskShape     = regexp.MustCompile(`\.\.\.|\*\*\*|^[^A-Za-z1-9]*$|^.$`)
)

const (
	// keyWords are words for "key" in several languages. Together with genericWords, they make up
	// column titles.
	keyWords     = "sk key keys token tokens secret pass password passwd credential schluessel schlussel cle clef clave chave chiave sleutel klucz nyckel jeton"
	genericWords = "api access auth bearer gateway team teams admin name value id the of de del di for real actual goes with me a"
	// absenceWords indicate that a key is missing or revoked, or prompt the reader to enter one.
	absenceWords = "tbd tba tbc todo fixme none null nil empty blank missing unset unknown undefined pending later soon determined assigned " +
		"revoked disabled removed deleted expired blocked suspended inactive retired leaked redacted hidden placeholder " +
		"change replace insert paste enter put fill your here not yet ask see column spalte kein nicht gesperrt hier aqui ici votre"
)

// Placeholder returns a description, such as "a date", of text that cannot have been meant as a
// secret. It returns "" for a possible secret, however weak. owner is the name of the secret's
// owner, or "".
func Placeholder(text, owner string) string {
	text = strings.TrimRight(text, ",;")
	switch {
	case maskShape.MatchString(text):
		return "a filler or a masked key"
	case dateShape.MatchString(text), amountShape.MatchString(text):
		return "a date or an amount"
	case addressShape.MatchString(text):
		return "an address or a path"
	case templateShape.MatchString(text):
		return "a variable or text in brackets"
	}
	if words, numbered, ok := readAsLanguage(text); ok && len(words) > 0 && !isChosenPhrase(text, words, numbered, owner) {
		return "ordinary words (a header or a placeholder)"
	}
	return ""
}

// isChosenPhrase reports whether a person may have deliberately chosen these words as a key, such
// as hunter2, key-of-search or a passphrase.
func isChosenPhrase(text string, words []string, numbered bool, owner string) bool {
	switch {
	case slices.ContainsFunc(words, meansAbsence):
		return false
	case numbered:
		return true
	// A single long word in mixed case is probably a column title. A generated password would not
	// be capitalized like a word.
	case len(text) >= WeakBelow && len(words) == 1:
		return text == strings.ToLower(text) || text == strings.ToUpper(text)
	}
	own := slices.ContainsFunc(words, func(w string) bool { return w == "a" || !listed(keyWords, w) && !listed(genericWords, w) })
	if len(text) >= WeakBelow {
		return own
	}
	named := slices.ContainsFunc(words, func(w string) bool { return listed(keyWords, w) || len(w) > 1 && strings.EqualFold(w, owner) })
	return own && named && len(words) > 1 && words[0] != "no"
}

func meansAbsence(word string) bool {
	return listed(absenceWords, word) || len(word) >= 3 && strings.Trim(word, "x") == ""
}

func listed(vocabulary, word string) bool { return strings.Contains(" "+vocabulary+" ", " "+word+" ") }

func isKnown(word string) bool {
	return listed(keyWords, word) || listed(genericWords, word) || meansAbsence(word)
}

// readAsLanguage splits text into lower-case words, and reports whether it contains a number. ok is
// false if some part is not a word, a number, or a word followed by a number.
func readAsLanguage(text string) (words []string, numbered, ok bool) {
	const digitsMax = 8 // enough for a date without separators
	for part := range strings.FieldsFuncSeq(strings.TrimRight(text, "!?"), func(r rune) bool { return strings.ContainsRune("-_./:+'", r) }) {
		letters := strings.TrimRight(part, "0123456789")
		if len(part)-len(letters) > digitsMax || strings.ContainsFunc(letters, func(r rune) bool { return !unicode.IsLetter(r) }) {
			return nil, false, false
		}
		numbered = numbered || letters != part
		parts := splitCamelCase(letters)
		for _, piece := range parts {
			if known := splitKnown(piece); known != nil {
				words = append(words, known...)
			} else if isPronounceable(piece) && (len(parts) == 1 || len(piece) > 2) {
				words = append(words, piece)
			} else {
				return nil, false, false
			}
		}
	}
	return words, numbered, true
}

// splitCamelCase returns the parts of ApiKey or APIKey in lower case.
func splitCamelCase(letters string) (parts []string) {
	if lower := strings.ToLower(letters); isKnown(lower) {
		return []string{lower}
	}
	upper := func(i int) bool { return 'A' <= letters[i] && letters[i] <= 'Z' }
	beginsPart := func(i int) bool {
		precedesLower := i+1 < len(letters) && !upper(i+1) // as the K in APIKey does
		return upper(i) && (!upper(i-1) || precedesLower)
	}
	start := 0
	for i := 1; i <= len(letters); i++ {
		if i == len(letters) || beginsPart(i) {
			parts, start = append(parts, strings.ToLower(letters[start:i])), i
		}
	}
	return parts
}

// splitKnown splits a concatenation of known words, such as changeme. It returns nil for other
// text.
func splitKnown(text string) []string {
	const longest = 48
	if isKnown(text) {
		return []string{text}
	}
	for i := len(text) - 2; i >= 2 && len(text) <= longest; i-- {
		if head := text[:i]; head[0] != 'x' && isKnown(head) {
			if rest := splitKnown(text[i:]); rest != nil {
				return append([]string{head}, rest...)
			}
		}
	}
	return nil
}

// isPronounceable distinguishes words and abbreviations from most random strings of letters.
func isPronounceable(word string) bool {
	const abbreviationMax, consonantsMax = 4, 4
	if len(word) <= abbreviationMax {
		return true
	}
	for _, oneSound := range []string{"sch", "ch", "sh", "th", "ck", "ng", "sz", "cz", "rz", "qu"} {
		word = strings.ReplaceAll(word, oneSound, "c")
	}
	runs := strings.FieldsFunc(word, func(r rune) bool { return strings.ContainsRune("aeiouy", r) })
	vowels := len(word) - len(strings.Join(runs, ""))
	return 6*vowels >= len(word) && !strings.Contains(word, "q") && !slices.ContainsFunc(runs, func(run string) bool { return len(run) > consonantsMax })
}

// placeholderDigests returns the digests that a script would compute for an empty cell, a column
// title or a common placeholder. A digest hides the form of its text, so only these known values
// can be detected.
func placeholderDigests() map[digest]bool {
	all := map[digest]bool{sha256.Sum256(nil): true, sha256.Sum256([]byte("\n")): true}
	for word := range strings.FieldsSeq(keyWords + " " + absenceWords + " changeme n/a xxx - api_key apikey") {
		for _, spelling := range []string{word, strings.ToUpper(word), strings.ToUpper(word[:1]) + word[1:]} {
			all[sha256.Sum256([]byte(spelling))] = true
		}
	}
	return all
}

// IsCommentedOut reports whether a word that stands where a secret is expected begins with a
// comment marker of another file format, such as // or --. A base64 secret can begin with those
// characters too, so a word with a typical base64 length is not treated as a comment.
func IsCommentedOut(word string) bool {
	const unpadded = 43 // the length of 32 bytes in unpadded base64
	if !hasCommentMark(word) {
		return false
	}
	hasBase64Length := len(word) >= WeakBelow && (len(word)%4 == 0 || len(word) == unpadded)
	onlyMarkIsUnusual := !isPlain(word) && isPlain(word[1:]) // as in ;SECRET, which is not base64 at any length
	return !hasBase64Length || onlyMarkIsUnusual
}

func hasCommentMark(word string) bool {
	return slices.ContainsFunc([]string{"//", "--", ";", "/*", "<!--"}, func(mark string) bool { return strings.HasPrefix(word, mark) })
}

// isPlain reports whether a text has only the characters of base64, hexadecimal and the like.
func isPlain(text string) bool {
	return !strings.ContainsFunc(text, func(r rune) bool {
		return !unicode.IsLetter(r) && !unicode.IsDigit(r) && !strings.ContainsRune("-_.+/=:", r)
	})
}
