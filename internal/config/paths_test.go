package config

import (
	"os"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"
)

const withRelativePaths = `
cluster: {name: shop, single: true, data_dir: data}
node: {name: a}
nodes: [{name: a}]
admin: {token_file: admin.token}
access_log: {requests: all, file: /var/log/subak/access.log}
budgets: [{name: api, limit: 5/s}]
`

// workIn changes to a new directory that has the given files, and returns its path.
func workIn(t *testing.T, files map[string]string) string {
	t.Helper()
	dir := t.TempDir()
	t.Chdir(dir)
	for name, text := range files {
		if err := os.MkdirAll(filepath.Dir(name), 0o700); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(name, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return dir
}

func loadFiles(t *testing.T, env []string, files ...string) *Config {
	t.Helper()
	c, err := Load(files, env, nil)
	if err != nil {
		t.Fatal(err)
	}
	return c
}

func TestRelativePathsStartAtTheFileWhereverTheSecretsAre(t *testing.T) {
	for _, tokens := range [][]string{nil, {"admin.token"}, {"etc/admin.token"}, {"admin.token", "etc/admin.token"}} {
		files := map[string]string{"etc/subak.yaml": withRelativePaths}
		for _, name := range tokens {
			files[name] = "0123456789abcdef"
		}
		dir := workIn(t, files)
		c := loadFiles(t, nil, "etc/subak.yaml")
		got := []string{c.Cluster.DataDir, c.Admin.TokenFile, c.AccessLog.File}
		want := []string{dir + "/etc/data", dir + "/etc/admin.token", "/var/log/subak/access.log"}
		if !slices.Equal(got, want) {
			t.Errorf("with %q: got %q, want %q", tokens, got, want)
		}
		if admin, err := LoadAdmin([]string{"etc/subak.yaml"}, nil); err != nil || admin.TokenFile != want[1] {
			t.Errorf("with %q, commands read %s: %v", tokens, admin.TokenFile, err)
		}
		warned := strings.Contains(strings.Join(c.Warnings(), "\n"), dir+"/admin.token")
		if onlyHere := slices.Equal(tokens, []string{"admin.token"}); warned != onlyHere {
			t.Errorf("with %q, the warnings are %q", tokens, c.Warnings())
		}
	}
}

func TestAPathStartsAtTheSourceThatSetsIt(t *testing.T) {
	dir := workIn(t, map[string]string{"etc/subak.yaml": withRelativePaths, "node/a.yaml": "cluster: {data_dir: own}"})
	c := loadFiles(t, nil, "etc/subak.yaml", "node/a.yaml")
	if c.Cluster.DataDir != dir+"/node/own" || c.Admin.TokenFile != dir+"/etc/admin.token" {
		t.Errorf("two files: got %s and %s", c.Cluster.DataDir, c.Admin.TokenFile)
	}
	if c := loadFiles(t, []string{"SUBAK_CLUSTER_DATA_DIR=data"}, "etc/subak.yaml"); c.Cluster.DataDir != "data" {
		t.Errorf("a variable: got %s", c.Cluster.DataDir)
	}
	if c, err := Parse("etc/subak.yaml", []byte(withRelativePaths)); err != nil || c.Cluster.DataDir != "data" {
		t.Errorf("a program's text: got %v, %v", c, err)
	}
}

func TestOnlyANodesStateInTheWorkingDirectoryStopsTheNode(t *testing.T) {
	for name, c := range map[string]struct {
		files           []string
		refused, warned bool
	}{
		"a first start":            {nil, false, false},
		"another program's data":   {[]string{"data/users.db"}, false, false},
		"beside the file":          {[]string{"etc/data/state.json"}, false, false},
		"in the working directory": {[]string{"data/state.json"}, true, true},
		"and an unused directory":  {[]string{"data/state.json.spare", "etc/data/.keep"}, true, true},
		"in both":                  {[]string{"data/state.json", "etc/data/state.json"}, false, true},
	} {
		files := map[string]string{"etc/subak.yaml": withRelativePaths}
		for _, file := range c.files {
			files[file] = "x"
		}
		dir := workIn(t, files)
		cfg := loadFiles(t, nil, "etc/subak.yaml")
		warned := strings.Contains(strings.Join(cfg.Warnings(), "\n"), dir+"/data")
		if err := cfg.CheckDataDir(); (err != nil) != c.refused || warned != c.warned {
			t.Errorf("%s: got %v and %q", name, err, cfg.Warnings())
		}
		t.Chdir("etc")
		if cfg := loadFiles(t, nil, dir+"/etc/subak.yaml"); cfg.CheckDataDir() != nil || strings.Contains(strings.Join(cfg.Warnings(), "\n"), dataDirField) {
			t.Errorf("%s, from the file's directory: got %q", name, cfg.Warnings())
		}
	}
}

func TestEveryFieldThatNamesAFileStartsAtTheConfiguration(t *testing.T) {
	namesFile := regexp.MustCompile(`^(\w+_)?(file|dir|page)\b`)
	fields := map[*string]string{}
	var fill func(path string, v reflect.Value)
	fill = func(path string, v reflect.Value) {
		switch v.Kind() {
		case reflect.Pointer:
			v.Set(reflect.New(v.Type().Elem()))
			fill(path, v.Elem())
		case reflect.Slice:
			v.Set(reflect.MakeSlice(v.Type(), 1, 1))
			fill(path+"[0]", v.Index(0))
		case reflect.Struct:
			for i := range v.NumField() {
				tag, _, _ := strings.Cut(v.Type().Field(i).Tag.Get("yaml"), ",")
				at := strings.TrimPrefix(path+"."+tag, ".")
				if namesFile.MatchString(tag) {
					fields[v.Field(i).Addr().Convert(reflect.TypeFor[*string]()).Interface().(*string)] = at
				} else if tag != "" && tag != "-" && strings.Count(at, ".") < 6 {
					fill(at, v.Field(i))
				}
			}
		}
	}
	c := &Config{}
	fill("", reflect.ValueOf(c).Elem())
	for _, p := range c.pathFields() {
		if fields[p.value] != p.field {
			t.Errorf("%s is listed as %s", fields[p.value], p.field)
		}
		delete(fields, p.value)
	}
	for _, field := range fields {
		t.Errorf("%s is not listed", field)
	}
}

func TestAReferenceToAFileStartsAtTheFileThatHasIt(t *testing.T) {
	text := strings.Replace(withRelativePaths, "5/s", `"${file:value:-1/s}"`, 1)
	dir := workIn(t, map[string]string{
		"etc/subak.yaml": text, "etc/value": "7/s", "value": "9/s",
		"node/a.yaml": `log: {level: "${file:value}"}`, "node/value": "warn",
		"bare/subak.yaml": text,
	})
	c := loadFiles(t, nil, "etc/subak.yaml", "node/a.yaml")
	if got := c.Budgets[0].Limit.String(); got != "7/s" || c.Log.Level != "warn" {
		t.Errorf("got %s and %s", got, c.Log.Level)
	}
	if got, want := c.ReferencedFiles(), []string{dir + "/etc/value", dir + "/node/value"}; !slices.Equal(got, want) {
		t.Errorf("a node watches %q, want %q", got, want)
	}
	if got, err := ValuesOf("etc/subak.yaml", []byte(text), nil); err != nil || !reflect.DeepEqual(got, Values{"file:value": "7/s"}) {
		t.Errorf("a change has %v, %v", got, err)
	}
	if _, err := Load([]string{"bare/subak.yaml"}, nil, nil); err == nil || !strings.Contains(err.Error(), "${file:"+dir+"/value}") {
		t.Errorf("only the working directory has the file: got %v, want an error in place of the default", err)
	}
}
