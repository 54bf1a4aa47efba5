package config

import (
	"crypto/rand"
	"fmt"
	"strings"

	"github.com/subak-io/subak/internal/base/textfile"
	"github.com/subak-io/subak/internal/base/yamlfile"
	"github.com/subak-io/subak/internal/gateway/teams"
)

const minTokenBytes = 16

// ReadToken returns the first token in a file, which is the one that a client sends. The error is a
// [Fault].
func ReadToken(file string) (string, error) {
	tokens, _, faults := readTokens("admin.token_file", file)
	if len(faults) > 0 {
		return "", faults[0]
	}
	return tokens[0], nil
}

// readTokens reads one token per line, skipping empty lines and comments. An invalid line below a token
// causes a warning and not an error. A file without a token is an error, since no tokens would mean that
// none is required. If it has only comments, its tokens were revoked, and the error comes with one token that
// nobody knows.
func readTokens(field, file string) (tokens, warnings []string, faults Faults) {
	if file == "" {
		return nil, nil, nil
	}
	at := yamlfile.Origin{File: file, Line: 1}
	data, err := textfile.ReadFile(file, maxSecretBytes)
	if err != nil {
		what, fix := unreadable(err, "write a token to it, for example with subak keygen, readable by this user")
		return nil, nil, Faults{at.Fault(field, what, fix)}
	}
	for i, line := range strings.Split(string(data), "\n") {
		line = strings.TrimSpace(line)
		switch what, fix := tokenProblem(line); {
		case line == "" || line[0] == '#' || teams.IsCommentedOut(strings.Fields(line)[0]):
		case what == "" && placeholderToken(line) != "":
			warnings = append(warnings, fmt.Sprintf("%s:%d: %s: this line is ignored, because it has %s in place of a token", file, i+1, field, placeholderToken(line)))
		case what == "":
			tokens = append(tokens, line)
		case tokens == nil:
			return nil, nil, Faults{at.Fault(field, "the first line "+what, fix)}
		default:
			warnings = append(warnings, fmt.Sprintf("%s:%d: %s: this line is ignored, because it %s", file, i+1, field, what))
		}
	}
	if tokens == nil {
		what := "has no token, only comments or empty lines"
		if len(warnings) > 0 {
			what = "has no token: " + warnings[0]
		}
		faults = Faults{at.Fault(field, what, "write the output of subak keygen on a line that does not begin with #")}
		if len(warnings) == 0 && strings.TrimSpace(string(data)) != "" { // an empty file may be half written
			tokens = []string{rand.Text()}
		}
	}
	return tokens, warnings, faults
}

func tokenProblem(line string) (what, fix string) {
	switch {
	case !ascii(line):
		return "is not a token: it has a space or a character that is not ASCII", "write only the token on it, such as the output of subak keygen"
	case len(line) < minTokenBytes:
		return fmt.Sprintf("is not a token of at least %d characters", minTokenBytes), "write the output of subak keygen"
	}
	return "", ""
}

// placeholderToken describes the kind of placeholder that a line contains in place of a token, or
// returns "".
func placeholderToken(line string) string { return teams.Placeholder(strings.Trim(line, `"'`), "") }
