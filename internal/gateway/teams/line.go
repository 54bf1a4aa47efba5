package teams

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"unicode"
)

const (
	nameBytesMax = 64 // as for any tenant
	keyBytesMax  = 1024

	digestPrefix = "sha256:"
	lineFix      = "write the team, a space and its key, such as: search KEY"
	keyFix       = "write a key from subak keygen, or put # before the line"
)

var (
	assignment = regexp.MustCompile(`^(?i:[a-z_]*(key|token|secret))=[^=]`)
	emptyCell  = regexp.MustCompile(` ?[,;][ "]*[,;]`)
	// attachedNote matches words that follow a key without a space.
	attachedNote = regexp.MustCompile(`^[\w.+/=-]{16,}[,;#(][A-Za-z'-]{3,}\)?$`)
)

// wordsOf returns the words of a line without its comment. A row of a spreadsheet gives its cells.
func wordsOf(line string) []string {
	words := strings.Fields(line)
	for i, word := range words {
		if word[0] == '#' || i != 1 && hasCommentMark(word) || IsCommentedOut(word) {
			words = words[:i]
			break
		}
	}
	if len(words) == 2 && !strings.ContainsAny(words[0], `,;"`) {
		// Among other punctuation, a comma or a semicolon may belong to a generated password.
		if bare := strings.Trim(words[1], ",;"); bare != "" && isPlain(bare) {
			words[1] = bare
		}
		return words
	}
	if slices.ContainsFunc(words, func(word string) bool { return strings.Count(word, `"`)%2 == 1 }) {
		return words // a quoted cell with a space is neither a name nor a key, let alone both
	}
	row := strings.TrimLeft(strings.Join(words, " "), `,;" `)
	if at := emptyCell.FindStringIndex(row); at != nil && !strings.ContainsAny(row[:at[0]], ",; ") {
		row = row[:at[0]] // or a note in the next column would become the key
	}
	var cells []string
	for cell := range strings.FieldsFuncSeq(row, func(r rune) bool { return r == ' ' || r == ',' || r == ';' }) {
		if cell = strings.Trim(cell, `"`); cell != "" {
			cells = append(cells, cell)
		}
	}
	return cells
}

// lineReader checks the lines of one file, in their order.
type lineReader struct {
	keysFirst    bool            // a header row has named the key's column first
	placeholders map[digest]bool // nil until a line has a digest
}

// keyOf checks the words of a line, and returns the digest of its key.
func (r *lineReader) keyOf(words []string) (key digest, _ *LineError) {
	if m := malformed(words); m != nil {
		return key, m
	}
	team, text := words[0], words[1]
	if isDigest(text) {
		return r.digestOf(text)
	}
	_, _, teamIsLanguage := readAsLanguage(team)
	_, numbered, keyIsLanguage := readAsLanguage(text)
	switch kind := Placeholder(text, team); {
	case kind != "":
		r.keysFirst = r.keysFirst || listed(keyWords, strings.ToLower(team[strings.LastIndexAny(team, "-_")+1:]))
		return key, &LineError{What: "has " + kind + " in place of a key", Fix: keyFix}
	case !strings.ContainsFunc(team, func(r rune) bool { return unicode.IsLetter(r) || unicode.IsDigit(r) }):
		return key, &LineError{What: "has punctuation in place of a name", Fix: lineFix}
	case !keyIsLanguage || looksLikeKey(text):
	case r.keysFirst, !numbered && !teamIsLanguage && len(team) >= WeakBelow && strings.ContainsAny(team, "0123456789"):
		return key, &LineError{What: "seems to have the key first", Fix: lineFix}
	}
	if assignment.MatchString(text) || attachedNote.MatchString(text) {
		return key, &LineError{What: "has NAME= before its key, or a note right after it", Fix: "write only the key, and a space and # before a note"}
	}
	return sha256.Sum256([]byte(text)), nil
}

// malformed finds what is wrong with the syntax of a line.
func malformed(words []string) *LineError {
	wrong := func(what, fix string) *LineError { return &LineError{What: what, Fix: fix, malformed: true} }
	if len(words) == 1 {
		return wrong("has only one word", lineFix+"; a colon or = does not separate them")
	}
	switch team, text := words[0], words[1]; {
	case len(words) > 2:
		return wrong("has more than two words", lineFix+"; a name has no spaces, and a comment begins with #")
	case looksLikeKey(team) && !looksLikeKey(text):
		return wrong("seems to have the key first", lineFix)
	case len(team) > nameBytesMax || strings.ContainsFunc(team, notInName):
		return wrong(fmt.Sprintf("has a name that is not up to %d bytes of letters, digits and . _ - @ /", nameBytesMax), lineFix+", without a colon or quotes, and save it as UTF-8")
	case strings.ContainsAny(text[:1], `"'`) || strings.HasPrefix(text, "${"):
		return wrong("has quotes or a reference, which are not read here", "write the key itself, or sha256: and its digest")
	case len(text) > keyBytesMax || strings.ContainsFunc(text, func(r rune) bool { return r <= ' ' || r > '~' }):
		return wrong(fmt.Sprintf("has a key that is not up to %d characters of ASCII", keyBytesMax), "copy it again without invisible characters, or make one with subak keygen; put # before a header row")
	}
	return nil
}

func (r *lineReader) digestOf(text string) (key digest, _ *LineError) {
	raw, err := hex.DecodeString(text[len(digestPrefix):])
	if err != nil || len(raw) != len(key) {
		return key, &LineError{What: "has a digest that is not 64 hexadecimal digits", Fix: "write the first word that printf %s KEY | sha256sum prints", malformed: true}
	}
	if r.placeholders == nil {
		r.placeholders = placeholderDigests()
	}
	if r.placeholders[digest(raw)] {
		return key, &LineError{What: "has the digest of an empty text, a header or a placeholder", Fix: keyFix}
	}
	return digest(raw), nil
}

func isDigest(word string) bool {
	return len(word) >= len(digestPrefix) && strings.EqualFold(word[:len(digestPrefix)], digestPrefix)
}

// looksLikeKey keeps a key in the wrong column from becoming a name, which logs and bills show.
func looksLikeKey(word string) bool {
	return isDigest(word) || strings.HasPrefix(word, "sk-") || len(word) >= 2*WeakBelow || len(word) >= WeakBelow && strings.ContainsAny(word, "0123456789") && word != strings.ToLower(word)
}

func notInName(r rune) bool {
	return !unicode.IsLetter(r) && !unicode.IsDigit(r) && !unicode.IsMark(r) && !strings.ContainsRune("._-@/", r)
}
