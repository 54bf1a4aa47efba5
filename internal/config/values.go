package config

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"strings"

	"github.com/subak-io/subak/internal/base/textfile"
	"github.com/subak-io/subak/internal/base/yamlfile"
)

// localSources replaces references by this machine's files and by env, which is as for [Load].
// With nil it is the environment of the process.
func localSources(env []string) yamlfile.Sources {
	if env == nil {
		env = os.Environ()
	}
	return yamlfile.Sources{Read: func(source string) (string, error) {
		if file, ok := strings.CutPrefix(source, "file:"); ok {
			return readValue(file)
		}
		return lookUp(env, strings.TrimPrefix(source, "env:"))
	}}
}

func unset(what, fix string) error { return errors.Join(yamlfile.Wrong(what, fix), yamlfile.ErrUnset) }

// lookUp takes an empty variable for a missing one: Compose and templates turn the one into the
// other, and an empty token_file or pattern would silently turn a check off.
func lookUp(env []string, name string) (string, error) {
	for _, pair := range slices.Backward(env) {
		if value, ok := strings.CutPrefix(pair, name+"="); ok {
			return oneLine("the environment variable "+name, value)
		}
	}
	return "", unset(fmt.Sprintf("the environment variable %s is not set", name), fmt.Sprintf("set it, or give a default: ${env:%s:-VALUE}", name))
}

func readValue(file string) (string, error) {
	// A reload would wait at a pipe for ever.
	if info, err := os.Stat(file); err == nil && !info.Mode().IsRegular() {
		return "", yamlfile.Wrong(file+" is not a regular file", "name a file that contains the value")
	}
	data, err := textfile.ReadFile(file, maxSecretBytes)
	if err == nil {
		return oneLine("the file "+file, string(data))
	}
	what, fix := unreadable(err, "write the value to it and let this user read it; a relative path starts at the working directory")
	if errors.Is(err, fs.ErrNotExist) {
		return "", unset("the file "+file+" "+what, fix)
	}
	return "", yamlfile.Wrong(file+": "+what, fix)
}

func oneLine(source, text string) (string, error) {
	switch text = strings.TrimSpace(text); {
	case text == "":
		return "", unset(source+" is empty", "give it the value; if it may be empty, end the reference with :-}")
	case strings.ContainsAny(text, "\r\n"):
		return "", yamlfile.Wrong(source+" has several lines, but a reference stands for one value", "keep one line; for a list, write one reference for each entry")
	}
	return text, nil
}

// noSources is for a text that a program gives: only defaults apply.
func noSources() yamlfile.Sources {
	return yamlfile.Sources{Read: func(source string) (string, error) {
		return "", unset(fmt.Sprintf("${%s} is replaced only in a file", source), "write the value here, or load the configuration from a file")
	}}
}

// Values are the texts of a change's references, by env:NAME or file:PATH, and empty for one
// that is not set. The sender reads them, so that no change makes a node read its own files or
// environment.
type Values map[string]string

// ValuesOf reads the values of a file for [Values.ParseChange] on this machine. It leaves out
// what is each node's own, such as keys. env is as for [Load]. The error is a [Faults].
func ValuesOf(name string, data []byte, env []string) (Values, error) {
	if !strings.Contains(string(data), "${") {
		return nil, nil
	}
	values, local, r := Values{}, localSources(env), newReport(name)
	r.Sources = yamlfile.Sources{Needed: isClusterWide, Read: func(source string) (_ string, err error) {
		values[source], err = local.Read(source)
		return values[source], err
	}}
	if r.Decode(name, data, Default()); !r.OK() {
		return nil, r.Faults()
	}
	return values, nil
}

// HasFrontends reports whether a file has listeners or Envoy doors, which a change leaves as they are.
func HasFrontends(data []byte) bool {
	c, r := Default(), newReport("")
	r.Sources = yamlfile.Sources{Needed: func(string) bool { return false }}
	r.Decode("", data, c)
	return len(c.Listeners)+len(c.Envoy) > 0
}

func (v Values) sources() yamlfile.Sources {
	return yamlfile.Sources{Needed: isClusterWide, Read: func(source string) (string, error) {
		text, ok := v[source]
		if !ok {
			return "", yamlfile.Wrong(fmt.Sprintf("${%s} came without its value, and a node never reads its own for a change", source),
				"send the file with subak apply, or write the value here")
		}
		return oneLine("${"+source+"}", text)
	}}
}

// isClusterWide reports whether a change uses the field.
func isClusterWide(path string) bool {
	switch section := path[:strings.IndexAny(path+".", ".[")]; section {
	case "nodes", "budgets", "key_limits":
		return true
	case "listeners", "envoy": // see frontendCosts
		return (strings.HasSuffix(path, ".budget") || strings.HasSuffix(path, ".cost")) && !strings.Contains(path, ".match.")
	case "membership":
		return path != "membership.founder" && path != "membership.wait_for_successor"
	}
	return path == "cluster.name" || path == "cluster.time_zone" || path == "cluster.first_day"
}

// ReferencedFiles lists the files that values were read from.
func (c *Config) ReferencedFiles() []string { return c.references.Files() }
