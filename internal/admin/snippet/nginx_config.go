package snippet

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"iter"
	"os"
	"path/filepath"
	"slices"
	"strings"

	crossplane "github.com/nginxinc/nginx-go-crossplane"
)

// These files lie beside nginx.conf. The first is generated, and the second is the operator's.
const (
	nginxSiteFile    = "subak-site.conf"
	nginxOriginsFile = "subak-origins.conf"
)

// nginxHTTPFile is the generated file for the block http.
const nginxHTTPFile = "subak.conf"

// includesMax is the depth of includes that is taken for a cycle.
const includesMax = 50

// directive is a line or a block of nginx's configuration.
type directive struct {
	name   string
	args   []string
	file   string
	line   int
	source *crossplane.Directive // the same for each inclusion of its file
	parent *directive
	block  []*directive
}

func newDirective(name string, args ...string) *directive { return &directive{name: name, args: args} }

// String returns a directive without a block as it is typed.
func (d *directive) String() string {
	words := []string{d.name}
	for _, arg := range d.args {
		words = append(words, nginxWord(arg))
	}
	return strings.Join(words, " ") + ";"
}

// nginxWord quotes an argument if necessary. The parser has kept its backslashes, except those before its quotes.
func nginxWord(arg string) string {
	if arg != "" && !strings.ContainsAny(arg, " \t\n;{}#\"'") {
		return arg
	}
	return `"` + strings.ReplaceAll(strings.ReplaceAll(arg, `\"`, `"`), `"`, `\"`) + `"`
}

func (d *directive) arg(i int) string {
	if i < len(d.args) {
		return d.args[i]
	}
	return ""
}

func (d *directive) place() string { return fmt.Sprintf("%s:%d", d.file, d.line) }

func (d *directive) includesSite() bool {
	return d.name == "include" && filepath.Base(d.arg(0)) == nginxSiteFile
}

// own returns the block's directives with a name.
func (d *directive) own(name string) (found []*directive) {
	for _, child := range d.block {
		if child.name == name {
			found = append(found, child)
		}
	}
	return found
}

// effective returns the directives with a name that apply in a block. A block inherits only if it has none itself.
func (d *directive) effective(name string) []*directive {
	for block := range d.outwards() {
		if found := block.own(name); found != nil {
			return found
		}
	}
	return nil
}

// says reports whether one of the effective directives with a name has one of some arguments.
func (d *directive) says(name string, args ...string) bool {
	return slices.ContainsFunc(d.effective(name), func(line *directive) bool {
		return slices.ContainsFunc(line.args, func(arg string) bool { return slices.Contains(args, strings.ToLower(arg)) })
	})
}

// outwards yields d, and then the blocks around it.
func (d *directive) outwards() iter.Seq[*directive] {
	return func(yield func(*directive) bool) {
		for block := d; block != nil && yield(block); {
			block = block.parent
		}
	}
}

// all returns the directives within a block, at any depth.
func (d *directive) all() (found []*directive) {
	for _, child := range d.block {
		found = append(append(found, child), child.all()...)
	}
	return found
}

// nginxReader reads the files of one nginx.
type nginxReader struct {
	dir    string // where relative includes start
	parsed map[string]crossplane.Directives
}

// read appends the directives of a file to a block, with those of the files that it includes.
func (r *nginxReader) read(path string, into *directive, depth int) error {
	if depth > includesMax {
		return fmt.Errorf("%s includes itself", path)
	}
	if _, ok := r.parsed[path]; !ok {
		lines, err := parseNginx(path)
		if err != nil {
			return err
		}
		r.parsed[path] = lines
	}
	return r.add(path, r.parsed[path], into, depth)
}

func (r *nginxReader) add(path string, lines crossplane.Directives, into *directive, depth int) (err error) {
	for _, line := range lines {
		d := &directive{name: line.Directive, args: line.Args, file: path, line: line.Line, source: line, parent: into}
		if d.name == "include" && !d.includesSite() {
			err = r.include(d, depth)
		} else {
			into.block = append(into.block, d)
			err = r.add(path, line.Block, d, depth)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (r *nginxReader) include(d *directive, depth int) error {
	pattern := d.arg(0)
	if !filepath.IsAbs(pattern) {
		pattern = filepath.Join(r.dir, pattern)
	}
	paths, err := filepath.Glob(pattern)
	if !strings.ContainsAny(pattern, "*?[") {
		if _, err := os.Stat(pattern); filepath.Base(pattern) == nginxHTTPFile && errors.Is(err, fs.ErrNotExist) {
			return nil // it is about to be written
		}
		paths = []string{pattern}
	}
	for _, path := range paths {
		// The pattern * of nginx matches no hidden file, such as an editor's.
		if !strings.HasPrefix(filepath.Base(path), ".") || strings.HasPrefix(filepath.Base(pattern), ".") {
			err = errors.Join(err, r.read(path, d.parent, depth+1))
		}
	}
	return err
}

// parseNginx returns the directives of one file. A generated file has none, because it is about to be replaced.
func parseNginx(path string) (crossplane.Directives, error) {
	text, err := os.ReadFile(path)
	if err != nil || isGenerated(string(text)) {
		return nil, err
	}
	lua := &crossplane.Lua{}
	payload, err := crossplane.Parse(path, &crossplane.ParseOptions{
		Open:       func(string) (io.ReadCloser, error) { return io.NopCloser(bytes.NewReader(text)), nil },
		SingleFile: true, StopParsingOnError: true, SkipDirectiveContextCheck: true, SkipDirectiveArgsCheck: true,
		LexOptions: crossplane.LexOptions{Lexers: []crossplane.RegisterLexer{lua.RegisterLexer()}},
	})
	if err != nil {
		return nil, err
	}
	return payload.Config[0].Parsed, nil
}

// readNginx returns the block http of a main file, and a block within it that has the locations of the origins.
func readNginx(path string) (http, origins *directive, err error) {
	r := &nginxReader{dir: filepath.Dir(path), parsed: map[string]crossplane.Directives{}}
	main := &directive{}
	if err := r.read(path, main, 0); err != nil {
		return nil, nil, err
	}
	if main.own("http") == nil {
		return nil, nil, fmt.Errorf("%s has no block http; name nginx's main file, such as /etc/nginx/nginx.conf", path)
	}
	http = main.own("http")[0]
	origins = &directive{file: filepath.Join(r.dir, nginxOriginsFile), parent: http}
	if _, err := os.Stat(origins.file); errors.Is(err, fs.ErrNotExist) {
		return http, origins, nil
	}
	return http, origins, r.read(origins.file, origins, 0)
}
