package yamlfile

import (
	"encoding/json"
	"regexp"
	"strings"

	"github.com/goccy/go-yaml/lexer"
	"github.com/goccy/go-yaml/token"
)

// Inside braces, the YAML library's scanner treats almost any colon as the end of a key, as in
// {seeds: [a:7946]}, although YAML requires a space after the colon. It also rejects the braces of
// ${env:NAME} there. So these colons and braces are replaced with Unicode noncharacters before
// scanning, and restored afterwards.
const colonStandIn, openStandIn, closeStandIn = "\ufdd0", "\ufdd1", "\ufdd2"

var (
	innerColons = regexp.MustCompile(`(["'\]}]\s*)?:+[^\s,\[\]{}]?`)
	braced      = regexp.MustCompile(`\$\{(?:[^{}\[\],\s"']|\[[\w:.]*\])+\}`)
	hideBraces  = strings.NewReplacer("{", openStandIn, "}", closeStandIn, ":", colonStandIn, "[", "\ufdd3", "]", "\ufdd4")
	restore     = strings.NewReplacer(colonStandIn, ":", openStandIn, "{", closeStandIn, "}", "\ufdd3", "[", "\ufdd4", "]")
)

// scan cuts a text into tokens.
func scan(text string) token.Tokens {
	if json.Valid([]byte(text)) || restore.Replace(text) != text {
		return lexer.Tokenize(text)
	}
	text = braced.ReplaceAllStringFunc(text, hideBraces.Replace)
	tokens := lexer.Tokenize(innerColons.ReplaceAllStringFunc(text, hideColons))
	if hasTightKey(tokens) {
		tokens = lexer.Tokenize(text)
	}
	for _, t := range tokens {
		t.Value, t.Origin = restore.Replace(t.Value), restore.Replace(t.Origin)
	}
	return tokens
}

// hideColons replaces the colons in a match of innerColons, except those that end a key: before a
// space or bracket, or after a quote as in JSON.
func hideColons(s string) string {
	if s[0] != ':' {
		return s
	}
	rest, endsKey := strings.CutSuffix(s, ":")
	rest = strings.ReplaceAll(rest, ":", colonStandIn)
	if endsKey {
		return rest + ":"
	}
	return rest
}

// hasTightKey detects a key without a space after its colon, as in {name:api}. The YAML standard
// treats that as one key without a value, but in Subak's files it is a key and a value.
func hasTightKey(tokens token.Tokens) bool {
	var open []token.Type
	atKey := false
	for _, t := range tokens {
		switch t.Type {
		case token.CommentType:
			continue
		case token.MappingStartType, token.SequenceStartType:
			open = append(open, t.Type)
		case token.MappingEndType, token.SequenceEndType:
			open = open[:max(len(open)-1, 0)]
		case token.StringType:
			if atKey && strings.Contains(t.Value, colonStandIn) {
				return true
			}
		}
		entryFollows := t.Type == token.MappingStartType || t.Type == token.CollectEntryType // after { or a comma
		inMapping := len(open) > 0 && open[len(open)-1] == token.MappingStartType
		atKey = entryFollows && inMapping
	}
	return false
}
