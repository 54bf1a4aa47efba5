package config

import (
	"errors"
	"fmt"
	"io/fs"
	"reflect"
	"regexp"
	"slices"
	"strings"

	"github.com/spf13/pflag"

	"github.com/subak-io/subak/internal/base/textfile"
	"github.com/subak-io/subak/internal/base/yamlfile"
)

// Default returns the configuration of an empty file. It is not valid, because the cluster's name,
// nodes and budgets have no defaults.
func Default() *Config {
	c := &Config{}
	yamlfile.SetDefaults(reflect.ValueOf(c).Elem())
	return c
}

// Load reads and validates a configuration. It applies files in order, then env (NAME=VALUE pairs,
// as from os.Environ), then the changed flags (see [AddFlags]; flags may be nil). The error is a
// [Faults] listing every problem. If env is nil, the process environment is used only for
// ${env:NAME} references.
func Load(files, env []string, flags *pflag.FlagSet) (*Config, error) {
	return load(files, env, flags, true, false)
}

// LoadShared is [Load] for a file that all nodes share: node.name may be
// missing.
func LoadShared(files, env []string, flags *pflag.FlagSet) (*Config, error) {
	return load(files, env, flags, false, false)
}

// LoadToRun is [Load], but also returns the errors of [Config.CheckPorts].
func LoadToRun(files, env []string, flags *pflag.FlagSet) (*Config, error) {
	return load(files, env, flags, true, true)
}

// LoadToCheck is [LoadShared], but also returns the errors of [Config.CheckPorts].
func LoadToCheck(files, env []string, flags *pflag.FlagSet) (*Config, error) {
	return load(files, env, flags, false, true)
}

// LoadToDrill is [LoadToCheck], but does not resolve the references in the headers for backends, so it works
// where their credentials do not exist.
func LoadToDrill(files, env []string, flags *pflag.FlagSet) (*Config, error) {
	sources := localSources(env)
	sources.Needed = func(path string) bool { return !credentialField.MatchString(path) }
	r, c := readFrom(sources, files, env, flags)
	return validated(r, c, files, env, false, true)
}

var credentialField = regexp.MustCompile(`\.(set_headers|probe\.headers)\b`)

func load(files, env []string, flags *pflag.FlagSet, self, opensPorts bool) (*Config, error) {
	r, c := read(files, env, flags)
	return validated(r, c, files, env, self, opensPorts)
}

func validated(r *yamlfile.Report, c *Config, files, env []string, self, opensPorts bool) (*Config, error) {
	c.defaultDataDir = c.standalone && !r.Given(dataDirField)
	_, err := checked(r, c, self)
	if opensPorts && !r.Bad("") { // reported together with the other errors, so that one run names every step
		(&checker{r, c, self}).strangers(env)
		if !r.OK() {
			err = r.Faults()
		}
	}
	if err != nil {
		return nil, err
	}
	if self && c.defaultDataDir {
		c.Cluster.DataDir = defaultDataDir(c.Node.Name, files, env)
	}
	return c, nil
}

// read decodes all sources, without cross-field validation.
func read(files, env []string, flags *pflag.FlagSet) (*yamlfile.Report, *Config) {
	return readFrom(localSources(env), files, env, flags)
}

func readFrom(sources yamlfile.Sources, files, env []string, flags *pflag.FlagSet) (*yamlfile.Report, *Config) {
	c, r := Default(), newReport("")
	if len(files) > 0 {
		r = newReport(files[0])
	}
	r.Sources = sources
	for _, file := range files {
		data, err := textfile.ReadFile(file, yamlfile.MaxBytes)
		if err != nil {
			what, fix := unreadable(err, "name a readable file, or write one with subak init")
			r.Unreadable(yamlfile.Origin{File: file, Line: 1}, "", what, fix)
			continue
		}
		r.Decode(file, data, c)
	}
	applyEnv(r, c, env)
	applyFlags(r, c, flags)
	anchorPaths(r, c)
	c.references, c.standalone = r.References(), flags != nil
	return r, c
}

func checked(r *yamlfile.Report, c *Config, self bool) (*Config, error) {
	// Skip validation after a YAML syntax error, or every field would be reported as missing.
	if !r.Bad("") {
		check(r, c, self)
	}
	if !r.OK() {
		return nil, r.Faults()
	}
	c.digest = r.Digest(isDigested)
	for i := range c.Budgets {
		if !r.Given(fmt.Sprintf("budgets[%d].takeover", i)) {
			c.noTakeover = append(c.noTakeover, c.Budgets[i].Name)
		}
	}
	for i, w := range c.warnings {
		c.warnings[i] = c.references.Hide("", w)
	}
	return c, nil
}

// Complete is [Load] for a configuration that a program built from [Default]. It modifies c. It
// keeps only warnings about env, because the other warnings advise editing a file.
func Complete(c *Config, env []string) error {
	r := newReport("environment")
	for i := range c.Envoy {
		r.Override(fmt.Sprintf("envoy[%d].listen", i), yamlfile.Origin{File: "environment"})
	}
	r.Override("gossip.listen", yamlfile.Origin{File: "environment"})
	applyEnv(r, c, env)
	warnings := c.warnings
	_, err := checked(r, c, true)
	c.warnings = warnings
	return err
}

// Parse is like [LoadShared] for the content of one file, without environment or flags. name is the
// file's name in messages.
func Parse(name string, data []byte) (*Config, error) {
	c, r := Default(), newReport(name)
	r.Sources = noSources()
	r.Decode(name, data, c)
	return checked(r, c, false)
}

// unreadable describes a file read error, omitting the path because the caller's message has it.
// otherwise is the fix to use if err provides none.
func unreadable(err error, otherwise string) (what, fix string) {
	if bad, ok := errors.AsType[*textfile.Error](err); ok {
		return bad.What, bad.Fix
	}
	if path, ok := errors.AsType[*fs.PathError](err); ok {
		err = path.Err
	}
	return "cannot be read: " + err.Error(), otherwise
}

// applyEnv sets fields from SUBAK_ variables. Unknown variables cause at most a warning, because
// Kubernetes injects such names for a service called subak.
func applyEnv(r *yamlfile.Report, c *Config, env []string) {
	known := map[string]setting{}
	names := []string{EnvAdmin, EnvTokenFile, EnvConfig, EnvInsecureGossip}
	ours := len(names)
	for _, s := range settings() {
		known[s.env] = s
		names = append(names, s.env)
	}
	for _, pair := range env {
		name, value, _ := strings.Cut(pair, "=")
		if !strings.HasPrefix(name, EnvPrefix) || slices.Contains(names[:ours], name) {
			continue
		}
		s, ok := known[name]
		if ok {
			assign(r, s, c, value, yamlfile.Origin{File: "env " + name})
		} else if best := yamlfile.Nearest(name, names); best != "" {
			c.warnings = append(c.warnings, fmt.Sprintf("environment variable %s is unknown and ignored; did you mean %s?", name, best))
		} else if looksLikeField(name) {
			c.warnings = append(c.warnings, fmt.Sprintf("environment variable %s is ignored: that field can be set only in the file, where you can write ${env:NAME}", name))
		}
	}
}

// serviceLink matches the environment variables that Kubernetes injects for a service.
var serviceLink = regexp.MustCompile(`_(SERVICE_(HOST|PORT)|PORT(_\d+_\w+)?$)`)

// looksLikeField reports whether a variable is named like a field of a section of the file.
func looksLikeField(name string) bool {
	return !serviceLink.MatchString(name) && slices.ContainsFunc(yamlfile.FieldNames(reflect.TypeFor[Config]()), func(section string) bool {
		return strings.HasPrefix(name+"_", EnvPrefix+strings.ToUpper(section)+"_")
	})
}

// The environment variables for flags that are not configuration fields: --admin and --token-file
// of the commands that call a running node, and --config.
const (
	EnvAdmin     = EnvPrefix + "ADMIN"
	EnvTokenFile = EnvPrefix + "TOKEN_FILE"
	EnvConfig    = EnvPrefix + "CONFIG"
)

// bootstrapFlag is short for --cluster-state=new.
const bootstrapFlag = "bootstrap"

// AddFlags adds a flag for every field that has one, and --bootstrap.
func AddFlags(flags *pflag.FlagSet) {
	for _, s := range settings() {
		if s.flag == "" {
			continue
		}
		usage := fmt.Sprintf("%s (env %s", s.path, s.env)
		if s.unset != "" {
			usage += "; default " + s.unset
		}
		flags.String(s.flag, "", usage+")")
		if s.isBool {
			flags.Lookup(s.flag).NoOptDefVal = "true"
		}
	}
	flags.Bool(bootstrapFlag, false, "first start with nodes: auto, or without all listed nodes: cluster.state=new")
}

func applyFlags(r *yamlfile.Report, c *Config, flags *pflag.FlagSet) {
	if flags == nil {
		return
	}
	for _, s := range settings() {
		if f := flags.Lookup(s.flag); s.flag != "" && f != nil && f.Changed {
			assign(r, s, c, f.Value.String(), yamlfile.Origin{File: "flag --" + s.flag})
		}
	}
	if f := flags.Lookup(bootstrapFlag); f != nil && f.Changed && f.Value.String() == "true" {
		c.Cluster.State = New
		r.Override("cluster.state", yamlfile.Origin{File: "flag --" + bootstrapFlag})
	}
}

// assign overrides one field from a variable or flag. A parse error in the overridden value is
// still reported.
func assign(r *yamlfile.Report, s setting, c *Config, text string, from yamlfile.Origin) {
	r.Override(s.path, from)
	if bad, ok := errors.AsType[*yamlfile.ValueError](s.set(c, text)); ok {
		r.Unreadable(from, s.path, bad.What, bad.Fix)
	}
	r.WarnAmbiguousNumber(s.path, text)
}
