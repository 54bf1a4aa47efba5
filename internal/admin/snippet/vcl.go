package snippet

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
)

// vclFile is the name under which the operator's VCL includes the snippet.
const vclFile = "subak.vcl"

// vclLexeme matches a comment, inline C, a string, a name or number, or an operator.
var vclLexeme = regexp.MustCompile(`(?s)#[^\n]*|//[^\n]*|/\*.*?\*/|\bC\{.*?\}C|\{".*?"\}|""".*?"""|"[^"\n]*"|\w[\w.-]*|[=!]=|\S`)

// vcl is the tokens of a program in Varnish's language, with those of its included files and without comments.
type vcl []span

// readVCL reads a program. It leaves the line that includes the snippet, and does not read that file.
func readVCL(path, directory string, depth int) (program vcl, _ error) {
	f, err := readSource(path)
	if err != nil {
		return nil, err
	}
	var own vcl
	for _, at := range vclLexeme.FindAllStringIndex(f.Text, -1) {
		if t := f.Text[at[0]:at[1]]; t[0] != '#' && !strings.HasPrefix(t, "//") && !strings.HasPrefix(t, "/*") {
			own = append(own, span{f, at[0], at[1]})
		}
	}
	for i := 0; i < len(own); i++ {
		if own.at(i) != "include" || own.includesSnippet(i) {
			program = append(program, own[i])
			continue
		}
		if depth == includeDepthMax {
			return nil, fmt.Errorf("%s: the includes form a cycle", own[i])
		}
		i = own.next(i, ";")
		for _, name := range includedFiles(strings.Trim(own.at(i-1), `{"}`), path, directory) {
			included, err := readVCL(name, directory, depth+1)
			if err != nil {
				return nil, err
			}
			program = append(program, included...)
		}
	}
	return program, nil
}

// includedFiles looks a name or pattern up as Varnish does with its default vcl_path, which starts at the main file.
func includedFiles(name, includer, directory string) []string {
	switch {
	case strings.HasPrefix(name, "./"):
		name = filepath.Join(filepath.Dir(includer), name)
	case !filepath.IsAbs(name):
		shared := filepath.Join("/usr/share/varnish/vcl", name)
		name = filepath.Join(directory, name)
		if !exists(name) && exists(shared) {
			name = shared
		}
	}
	if !strings.ContainsAny(name, "*?[") {
		return []string{name}
	}
	matches, _ := filepath.Glob(name) // Varnish reports a bad pattern
	return matches
}

func exists(path string) bool {
	_, err := os.Stat(path)
	return err == nil
}

// at returns a token's text, or "" beyond the program.
func (p vcl) at(i int) string {
	if i < 0 || i >= len(p) {
		return ""
	}
	return p[i].text()
}

// has reports whether these tokens start at i.
func (p vcl) has(i int, tokens ...string) bool {
	for k, want := range tokens {
		if p.at(i+k) != want {
			return false
		}
	}
	return true
}

// next returns the index of the first such token from i on, or that of the last token.
func (p vcl) next(i int, token string) int {
	for i < len(p)-1 && p.at(i) != token {
		i++
	}
	return i
}

// statement returns the text from token i through the next semicolon.
func (p vcl) statement(i int) span {
	if last := p[p.next(i, ";")]; last.file == p[i].file {
		return p[i].through(last)
	}
	return p[i]
}

func (p vcl) includesSnippet(i int) bool {
	return p.at(i) == "include" && filepath.Base(strings.Trim(p.at(i+1), `{"}`)) == vclFile
}

// declaration is a backend, subroutine or other block at the top level. start is the index of its keyword.
type declaration struct {
	kind, name string
	start      int
	body       vcl
}

func (p vcl) declarations() (all []declaration) {
	for i := 0; i < len(p); i++ {
		if p.at(i) != "{" {
			continue
		}
		open := i
		for depth := 1; depth > 0 && i < len(p)-1; {
			i++
			switch p.at(i) {
			case "{":
				depth++
			case "}":
				depth--
			}
		}
		all = append(all, declaration{p.at(open - 2), p.at(open - 1), max(open-2, 0), p[open : i+1]})
	}
	return all
}

// calledFrom returns the bodies of a subroutine, and of all that it calls.
func calledFrom(all []declaration, name string, seen map[string]bool) (bodies []vcl) {
	if seen[name] {
		return nil
	}
	seen[name] = true
	for _, d := range all {
		if d.kind != "sub" || d.name != name {
			continue
		}
		bodies = append(bodies, d.body)
		for i := range d.body {
			if d.body.at(i) == "call" {
				bodies = append(bodies, calledFrom(all, d.body.at(i+1), seen)...)
			}
		}
	}
	return bodies
}
