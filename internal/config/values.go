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

// localSources resolves references from local files and env. If env is nil, it uses the process
// environment.
func localSources(env []string) yamlfile.Sources {
	if env == nil {
		env = os.Environ()
	}
	return yamlfile.Sources{Locate: locate, Read: func(source string) (string, error) {
		if file, ok := strings.CutPrefix(source, "file:"); ok {
			return readValue(file)
		}
		return lookUp(env, strings.TrimPrefix(source, "env:"))
	}}
}

// locate is [besideFile] for ${file:path}. It fails if only the working directory has that file,
// because the reference's default would otherwise apply unnoticed.
func locate(file, path string) (string, error) {
	beside := besideFile(file, path)
	if exists(path) && !exists(beside) {
		return beside, yamlfile.Wrong(fmt.Sprintf("a relative path starts at this file, and %s does not exist", beside),
			fmt.Sprintf("create it, or write ${file:%s} for the one in the working directory", absolute(path)))
	}
	return beside, nil
}

func unset(what, fix string) error { return errors.Join(yamlfile.Wrong(what, fix), yamlfile.ErrUnset) }

// lookUp returns an environment variable, treating empty as unset. Compose and templates turn unset
// variables into empty ones, and an empty token_file or pattern would silently disable a check.
func lookUp(env []string, name string) (string, error) {
	for _, pair := range slices.Backward(env) {
		if value, ok := strings.CutPrefix(pair, name+"="); ok {
			return oneLine("the environment variable "+name, value)
		}
	}
	return "", unset(fmt.Sprintf("the environment variable %s is not set", name), fmt.Sprintf("set it, or give a default: ${env:%s:-VALUE}", name))
}

func readValue(file string) (string, error) {
	// Reading a pipe would block a reload forever.
	if info, err := os.Stat(file); err == nil && !info.Mode().IsRegular() {
		return "", yamlfile.Wrong(file+" is not a regular file", "name a file that contains the value")
	}
	data, err := textfile.ReadFile(file, maxSecretBytes)
	if err == nil {
		return oneLine("the file "+file, string(data))
	}
	what, fix := unreadable(err, "write the value to it and let this user read it")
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

// noSources is for configuration text that a program supplies. Every reference counts as unset, so
// only its default can apply.
func noSources() yamlfile.Sources {
	return yamlfile.Sources{Read: func(source string) (string, error) {
		return "", unset(fmt.Sprintf("${%s} is replaced only in a file", source), "write the value here, or load the configuration from a file")
	}}
}

// Values holds the resolved references of a change, keyed by env:NAME or file:PATH, with "" for an
// unset one. The sender resolves them, so that a change cannot make a node read its own files or
// environment.
type Values map[string]string

// ValuesOf resolves a file's references on this machine, for [Values.ParseChange]. It skips
// per-node fields, such as gossip keys. name is the file's path, and env is as for [Load]. The error is a [Faults].
func ValuesOf(name string, data []byte, env []string) (Values, error) {
	if !strings.Contains(string(data), "${") {
		return nil, nil
	}
	values := Values{}
	local := localSources(env)
	r := newReport(name)
	r.Sources = yamlfile.Sources{Needed: isClusterWide, Read: func(source string) (_ string, err error) {
		located := source // the node looks up the source as it is written
		if path, ok := strings.CutPrefix(source, "file:"); ok {
			if path, err = locate(name, path); err != nil {
				return "", err
			}
			located = "file:" + path
		}
		values[source], err = local.Read(located)
		return values[source], err
	}}
	r.Decode(name, data, Default())
	if !r.OK() {
		return nil, r.Faults()
	}
	return values, nil
}

// HasFrontends reports whether a file has listeners, Envoy services or the limit API, which a change
// does not modify.
func HasFrontends(data []byte) bool {
	c, r := Default(), newReport("")
	r.Sources = yamlfile.Sources{Needed: func(string) bool { return false }}
	r.Decode("", data, c)
	return len(c.Listeners)+len(c.Envoy) > 0 || c.LimitAPI != nil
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

// isClusterWide reports whether the field at path is part of a change to the cluster.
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

// HideReferenced replaces the values from variables and files in a text by their references, because they may be secrets.
func (c *Config) HideReferenced(text string) string { return c.references.Hide("", text) }
