package yamlfile

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/goccy/go-yaml"
	"github.com/goccy/go-yaml/ast"
	"github.com/goccy/go-yaml/lexer"
	"github.com/goccy/go-yaml/parser"
	"github.com/goccy/go-yaml/token"

	"github.com/subak-io/subak/internal/base/textfile"
)

// Limits on a file. The parser recurses on nesting, and takes quadratic time in the lines of one
// string and the keys of one mapping; these limits keep that to about a second. Aliases could
// otherwise multiply the number of values without bound.
const (
	MaxBytes     = 1 << 20
	MaxLines     = 60_000
	maxLineBytes = 16 << 10
	maxNesting   = 32
	MaxFields    = 1000 // per mapping
	maxEmpty     = 1000
	maxValues    = 100_000
)

// parse returns the body of the only document.
func (d *decoder) parse(data []byte) (root ast.Node, ok bool) {
	top := Origin{File: d.file, Line: 1}
	refuse := func(at Origin, what, fix string) bool {
		d.Unreadable(at, "", what, fix)
		return false
	}
	data, err := textfile.Read(bytes.NewReader(data), MaxBytes)
	if bad, ok := errors.AsType[*textfile.Error](err); ok {
		return nil, refuse(top, bad.What, bad.Fix)
	}
	if at, why := checkLineLimits(data); why != "" {
		return nil, refuse(Origin{File: d.file, Line: at}, why, "split or shorten it")
	}
	defer func() { // a file that makes the library panic must not stop a running node
		if p := recover(); p != nil {
			root, ok = nil, refuse(top, fmt.Sprintf("the YAML parser failed: %v", p), "simplify the file")
		}
	}()
	tokens := scan(plainSpaces(string(data)))
	if at, why := checkStructureLimits(tokens); why != "" {
		return nil, refuse(d.origin(at), why, "write it flatter and shorter"+d.TooLargeHint)
	}
	if at := tooManyEmpty(tokens); at != nil {
		return nil, refuse(d.origin(at), fmt.Sprintf("this field and more than %d others have no value", maxEmpty), "write their values or remove them")
	}
	file, err := parser.Parse(tokens, 0, parser.AllowDuplicateMapKey())
	if err != nil {
		d.syntax(err, data)
		return nil, false
	}
	// Ignore the empty documents that templates leave around the real one.
	file.Docs = slices.DeleteFunc(file.Docs, func(doc *ast.DocumentNode) bool {
		return doc.Body == nil || doc.Body.Type() == ast.DirectiveType
	})
	if len(file.Docs) > 1 {
		return nil, refuse(top, "several YAML documents in one file", "remove the --- lines and what belongs to other files")
	}
	if len(file.Docs) == 0 && slices.ContainsFunc(tokens, isComment) {
		return nil, refuse(top, "the file has only comments", "uncomment and edit the settings that you need, or "+d.emptyFileFix)
	}
	if len(file.Docs) == 0 {
		return nil, refuse(top, "the file is empty", d.emptyFileFix)
	}
	return file.Docs[0].Body, true
}

// unquotedPattern matches values such as /users/{id} and *, whose characters mean something in YAML.
var unquotedPattern = regexp.MustCompile(`: [^"' ]*/[{[]|: \{\w+\}[./]|[:[] ?(?:\*(?:[ ,}\]]|$)|!/)`)

// syntax records a YAML syntax error.
func (d *decoder) syntax(err error, data []byte) {
	at, what := Origin{File: d.file, Line: 1}, err.Error()
	var syntax *yaml.SyntaxError
	if errors.As(err, &syntax) {
		what = syntax.Message
		at = d.origin(syntax.Token)
	}
	f := at.Fault("", "invalid YAML: "+what, "check indentation, brackets and quotes on this line and the one before it")
	if lines := strings.Split(string(data), "\n"); at.Line >= 1 && at.Line <= len(lines) {
		if line := strings.TrimLeft(lines[at.Line-1], " "); strings.HasPrefix(line, "\t") {
			f.What, f.Fix = "invalid YAML: the line is indented with a tab", "indent with spaces"
		} else if r, ok := invisible(line); ok {
			f.Fix = fmt.Sprintf("remove the invisible character %U from this line", r)
		} else if unquotedPattern.MatchString(line) {
			f.Fix = "put a pattern with {, [, ! or a leading * in quotes, or else " + f.Fix
		}
	}
	if at.Column > 0 {
		f.Place = fmt.Sprintf("%s:%d:%d", at.File, at.Line, at.Column)
	}
	d.faults = append(d.faults, f)
	d.bad[""] = true
}

// checkLineLimits reports a line that is too long or a file with too many lines.
func checkLineLimits(data []byte) (line int, why string) {
	isJSON := json.Valid(data) // JSON is exempt from the line length limit, since programs write it on one line
	for text := range strings.Lines(string(data)) {
		switch line++; {
		case len(text) > maxLineBytes && !isJSON:
			return line, "the line is longer than 16 KiB"
		case line > MaxLines:
			return line, fmt.Sprintf("the file has more than %d lines", MaxLines)
		}
	}
	return 0, ""
}

// CheckStructure applies this package's limits on nesting and on the keys of a mapping to a text that the caller
// passes to the YAML library itself.
func CheckStructure(text []byte) error {
	if at, why := checkStructureLimits(lexer.Tokenize(string(text))); why != "" {
		return fmt.Errorf("line %d: %s", at.Position.Line, why)
	}
	return nil
}

// checkStructureLimits rejects pathological input before parsing: deep nesting, which the parser
// follows recursively, and mappings with thousands of keys, which take quadratic time.
func checkStructureLimits(tokens token.Tokens) (at *token.Token, why string) {
	var open [maxNesting + 2]int // number of keys so far in the open flow mapping, by bracket depth
	// nested tracks all indented blocks that enclose the current token, and the variable blocks
	// tracks only the mappings among them. The scanner's own indentation level cannot be used,
	// because it wrongly grows each time the text dedents by two levels.
	var blocks, nested keyCounter
	flow := 0
	line := 0
	opened := 0
	for i, t := range tokens {
		if t.Position.Line != line {
			line, opened = t.Position.Line, 0
		}
		keys := 0
		switch t.Type {
		case token.SequenceStartType, token.MappingStartType:
			flow++
			open[flow] = 0
		case token.SequenceEndType, token.MappingEndType:
			flow = max(0, flow-1)
		case token.MappingKeyType:
			return t, "has a key behind a question mark"
		case token.SequenceEntryType, token.TagType, token.AnchorType:
			opened++
			blocks.outer(t.Position.Column)
			nested.key(t.Position.Column)
		case token.MappingValueType:
			if flow > 0 {
				open[flow]++
				keys = open[flow]
			} else {
				column := tokens[max(0, i-1)].Position.Column
				keys = blocks.key(column)
				nested.key(column)
			}
		}
		switch {
		case flow > maxNesting || opened > maxNesting || len(nested) > maxNesting:
			return t, "nested too deeply"
		case keys > MaxFields:
			return t, fmt.Sprintf("more than %d fields in one place", MaxFields)
		}
	}
	return nil, ""
}

// tooManyEmpty checks whether more than maxEmpty fields have no value, as when a template variable
// is unset. If so, it returns the key of the field at which it stopped, and otherwise nil. The
// limit exists because the parser shifts all later tokens for each empty field, which takes
// quadratic time.
func tooManyEmpty(tokens token.Tokens) *token.Token {
	tokens = slices.DeleteFunc(slices.Clone(tokens), isComment)
	empty := 0
	for i := 1; i+2 < len(tokens); i++ {
		if tokens[i].Type != token.MappingValueType {
			continue
		}
		key, next := tokens[i-1], tokens[i+1]
		nextKey := tokens[i+2].Type == token.MappingValueType && next.Position.Column <= key.Position.Column
		if nextKey || next.Type == token.CollectEntryType || next.Type == token.MappingEndType {
			if empty++; empty > maxEmpty+1 {
				return key
			}
		}
	}
	return nil
}

func isComment(t *token.Token) bool { return t.Type == token.CommentType }

// keyCounter counts the keys of block mappings, told apart by their columns.
type keyCounter []struct{ column, keys int }

// outer closes the mappings that are indented beyond column.
func (k *keyCounter) outer(column int) {
	for len(*k) > 0 && (*k)[len(*k)-1].column > column {
		*k = (*k)[:len(*k)-1]
	}
}

// key counts one key at column and returns how many its mapping has.
func (k *keyCounter) key(column int) int {
	k.outer(column)
	if len(*k) == 0 || (*k)[len(*k)-1].column < column {
		*k = append(*k, struct{ column, keys int }{column: column})
	}
	last := &(*k)[len(*k)-1]
	last.keys++
	return last.keys
}
