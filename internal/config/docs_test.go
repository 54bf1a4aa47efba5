package config

import (
	"go/ast"
	"go/parser"
	"go/token"
	"net/netip"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/subak-io/subak/internal/base/yamlfile"
)

func compareAddresses() cmp.Option {
	return cmp.Options{
		cmp.Comparer(func(a, b netip.AddrPort) bool { return a == b }),
		cmp.Comparer(func(a, b netip.Prefix) bool { return a == b }),
	}
}

// eachField calls f for every field of the file, lists entered as name[].
func eachField(t reflect.Type, path string, f func(path string, parent reflect.Type, field reflect.StructField)) {
	for field := range t.Fields() {
		name := yamlfile.FieldName(field)
		if name == "" {
			continue
		}
		at, inner := yamlfile.Join(path, name), field.Type
		f(at, t, field)
		if inner.Kind() == reflect.Slice && !yamlfile.IsLeaf(inner) {
			inner, at = inner.Elem(), at+"[]"
		}
		if inner.Kind() == reflect.Pointer && !yamlfile.IsLeaf(inner) {
			inner = inner.Elem()
		}
		if inner.Kind() == reflect.Struct && !yamlfile.IsLeaf(inner) && inner != t {
			eachField(inner, at, f)
		}
	}
}

func TestTheExampleShowsEveryFieldAndNothingElse(t *testing.T) {
	c, r := Default(), newReport("example.yaml")
	r.Decode("example.yaml", []byte(Example()), c)
	if !r.OK() {
		t.Fatal(r.Faults())
	}
	// Takeover has no value that means off, so the example shows it commented out.
	shown := map[string]bool{"budgets[].takeover": strings.Contains(Example(), "# takeover: ")}
	shown["key_limits[].concurrent"] = strings.Contains(Example(), "# concurrent: ") // likewise
	shown["listeners[].wait"] = strings.Contains(Example(), "# wait: ")              // no value means the default
	for _, path := range r.Written() {
		shown[regexp.MustCompile(`\[\d+\]`).ReplaceAllString(path, "[]")] = true
	}
	// ratelimit is commented out too, because it needs files or a server.
	_, rateLimit, _ := strings.Cut(Example(), "    # ratelimit:")
	eachField(reflect.TypeFor[Config](), "", func(path string, parent reflect.Type, field reflect.StructField) {
		name := yamlfile.FieldName(field)
		if parent == reflect.TypeFor[Match]() { // all places share these fields
			shown[path] = shown["listeners[].rules[].match."+name] || shown["key_limits[].match[]."+name] || strings.Contains(Example(), "          # "+name+": ")
		}
		if strings.HasPrefix(path, "envoy[].ratelimit") {
			shown[path] = strings.Contains(" ratelimit:"+rateLimit, yamlfile.FieldName(field)+":")
		}
		if strings.HasPrefix(path, "budgets[].adapt") { // commented out, because it is off by default
			_, line, _ := strings.Cut(Example(), "# adapt: {")
			line, _, _ = strings.Cut(line, "\n")
			shown[path] = strings.Contains("adapt:"+line, yamlfile.FieldName(field)+":") && line != ""
		}
		// These sections are commented out, because they would refuse other models, or open a port.
		if section, _, _ := strings.Cut(path, "."); section == "prices" || section == "limit_api" {
			_, text, _ := strings.Cut(Example(), "# "+section+":")
			text, _, _ = strings.Cut(text, "\n\n")
			shown[path] = strings.Contains(section+":"+text, yamlfile.FieldName(field)+":")
		}
		// Model gateway fields are commented out, because a listener that serves checks cannot have
		// them. A backend's charges and a rule's backends have the same fields as the listener's.
		path = strings.Replace(path, "rules[].backends[].", "backends[].", 1)
		path = strings.Replace(path, "backends[].charges[]", "charges[]", 1)
		if slices.Contains([]string{"auth", "backends[].set_headers", "backends[].budget", "backends[].class", "backends[].charges", "rules[].backends", "rules[].match.model"}, strings.TrimPrefix(path, "listeners[].")) {
			shown[path] = strings.Contains(Example(), "# "+yamlfile.FieldName(field)+": ")
		}
		if field, ok := strings.CutPrefix(path, "listeners[].auth."); ok {
			shown[path] = regexp.MustCompile(`# auth: \{.*\b` + field + ": ").MatchString(Example())
		}
		// A budget's tenants have the same fields as those of a class.
		if !shown[strings.Replace(path, "budgets[].tenants", "budgets[].classes[].tenants", 1)] {
			t.Errorf("the example does not show %s", path)
		}
	})
}

// Outside of lists, the example sets only default values, so that deleting a line changes nothing.
// Fields that every cluster must choose are exempt.
func TestTheExampleSetsDefaults(t *testing.T) {
	c, err := Parse("example.yaml", []byte(Example()))
	if err != nil {
		t.Fatal(err)
	}
	d := Default()
	d.Cluster.Name, d.Cluster.DataDir, d.Node.Name = c.Cluster.Name, c.Cluster.DataDir, c.Node.Name
	d.Gossip.Seeds, d.Gossip.Keys, d.Gossip.KeyFile = c.Gossip.Seeds, c.Gossip.Keys, c.Gossip.KeyFile
	d.Admin.Hosts = []string{} // none, written as []
	d.KeyLimits, d.secretSources = c.KeyLimits, c.secretSources
	d.Nodes = c.Nodes
	d.Budgets = c.Budgets
	d.Listeners = c.Listeners
	d.Envoy = c.Envoy
	d.warnings, d.digest, d.noTakeover = c.warnings, c.digest, c.noTakeover
	if diff := cmp.Diff(d, c, compareAddresses(), cmp.AllowUnexported(Config{}, Backend{})); diff != "" {
		t.Error(diff)
	}
}

func TestTheExampleCommentsAFieldWhereItIsSet(t *testing.T) {
	lines := strings.Split(Example(), "\n")
	for i, line := range lines {
		trimmed := strings.TrimSpace(line)
		section := strings.HasSuffix(trimmed, ":")
		if trimmed == "" || strings.HasPrefix(trimmed, "#") || section || i == 0 {
			continue
		}
		commented := false // true if a comment appears between this line and the previous blank line
		for j := i; j >= 0 && lines[j] != ""; j-- {
			commented = commented || strings.HasPrefix(strings.TrimSpace(lines[j]), "#")
		}
		if !commented {
			t.Errorf("line %d has no comment above: %s", i+1, line)
		}
	}
}

// Every field's comment must state its default, matching the default tag, or say that the field is
// required.
func TestEveryFieldIsDocumentedWithItsDefault(t *testing.T) {
	docs := fieldDocs(t)
	eachField(reflect.TypeFor[Config](), "", func(path string, parent reflect.Type, field reflect.StructField) {
		inner := field.Type
		if inner.Kind() == reflect.Struct && !yamlfile.IsLeaf(inner) && inner != reflect.TypeFor[Target]() {
			return // a section: its fields are documented
		}
		doc := docs[parent.Name()+"."+field.Name]
		if !strings.Contains(doc, "Default ") && !strings.Contains(doc, "Required") {
			t.Errorf("%s: the comment names neither a default nor says Required: %q", path, doc)
		}
		if text, ok := field.Tag.Lookup("default"); ok {
			text = strings.TrimSuffix(strings.TrimSuffix(text, "0s"), "s")
			if !strings.Contains(doc, "Default "+text) {
				t.Errorf("%s: the comment does not say Default %s: %q", path, text, doc)
			}
		}
	})
}

// fieldDocs reads the comments of all struct fields of this package.
func fieldDocs(t *testing.T) map[string]string {
	t.Helper()
	docs := map[string]string{}
	files, _ := filepath.Glob("types*.go")
	for _, file := range files {
		tree, err := parser.ParseFile(token.NewFileSet(), file, nil, parser.ParseComments)
		if err != nil {
			t.Fatal(err)
		}
		ast.Inspect(tree, func(n ast.Node) bool {
			spec, ok := n.(*ast.TypeSpec)
			if !ok {
				return true
			}
			if s, ok := spec.Type.(*ast.StructType); ok {
				for _, f := range s.Fields.List {
					for _, name := range f.Names {
						docs[spec.Name.Name+"."+name.Name] = strings.Join(strings.Fields(f.Doc.Text()), " ")
					}
				}
			}
			return true
		})
	}
	return docs
}
