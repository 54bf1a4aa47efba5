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
	nameBytesMax = 64 // the same limit as for tenant names
	keyBytesMax  = 1024

	digestPrefix = "sha256:"
	lineFix      = "write the team, a space and its key, such as: search KEY"
	keyFix       = "write a key from subak keygen, or put # before the line"
)

var (
	assignment = regexp.MustCompile(`^(?i:[a-z_]*(key|token|secret))=[^=]`)
	emptyCell  = regexp.MustCompile(` ?[,;][ "]*[,;]`)
	// attachedNote matches a key that is followed by a remark without a space between them.
	attachedNote = regexp.MustCompile(`^[\w.+/=-]{16,}[,;#(][A-Za-z'-]{3,}\)?$`)
)

// wordsOf splits a line into words, and drops its comment. A row exported from a spreadsheet is
// split into its cells.
func wordsOf(line string) []string {
	words := strings.Fields(line)
	for i, word := range words {
		// The second word is the key, which may itself begin with a comment mark such as //.
		hasMarkOutsideKey := i != 1 && hasCommentMark(word)
		if word[0] == '#' || hasMarkOutsideKey || IsCommentedOut(word) {
			words = words[:i]
			break
		}
	}
	if len(words) == 2 && !strings.ContainsAny(words[0], `,;"`) {
		// Strip a leading or trailing comma or semicolon only from a word without other unusual
		// punctuation. In a word that has such punctuation, it may be part of a generated password.
		if bare := strings.Trim(words[1], ",;"); bare != "" && isPlain(bare) {
			words[1] = bare
		}
		return words
	}
	if slices.ContainsFunc(words, func(word string) bool { return strings.Count(word, `"`)%2 == 1 }) {
		return words // a quoted cell that contains a space cannot be a name or a key, so do not split it
	}
	row := strings.TrimLeft(strings.Join(words, " "), `,;" `)
	if at := emptyCell.FindStringIndex(row); at != nil && !strings.ContainsAny(row[:at[0]], ",; ") {
		row = row[:at[0]] // stop at an empty cell, or a remark in the next column would be read as the key
	}
	var cells []string
	for cell := range strings.FieldsFuncSeq(row, func(r rune) bool { return r == ' ' || r == ',' || r == ';' }) {
		if cell = strings.Trim(cell, `"`); cell != "" {
			cells = append(cells, cell)
		}
	}
	return cells
}

// lineReader validates the lines of one key file, in order.
type lineReader struct {
	keysFirst    bool            // a header row showed that the key column comes first
	placeholders map[digest]bool // digests of common placeholders; built on first use
}

// keyOf validates the words of a line, and returns the digest of the line's key.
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

// malformed returns the syntax error of a line, or nil.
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

// looksLikeKey detects a key in the name column. Such a key must not be used as a team name,
// because names appear in logs and bills.
func looksLikeKey(word string) bool {
	looksRandom := len(word) >= WeakBelow && strings.ContainsAny(word, "0123456789") && word != strings.ToLower(word)
	return isDigest(word) || strings.HasPrefix(word, "sk-") || len(word) >= 2*WeakBelow || looksRandom
}

func notInName(r rune) bool {
	return !unicode.IsLetter(r) && !unicode.IsDigit(r) && !unicode.IsMark(r) && !strings.ContainsRune("._-@/", r)
}
