package config

import (
	"bytes"
	"fmt"
	"maps"
	"regexp"
	"slices"

	"github.com/goccy/go-yaml"

	"github.com/subak-io/subak/internal/base/credential"
	"github.com/subak-io/subak/internal/base/yamlfile"
)

// redacted replaces secrets in all printed output.
const redacted = "(redacted)"

var dataDirLine = regexp.MustCompile(`(?m)^  data_dir: .*\n`)

// YAML returns the effective configuration: files, environment and flags merged, defaults filled
// in, secrets redacted, and references unexpanded. If it contains no secrets, loading the output
// gives the same configuration.
func (c *Config) YAML() ([]byte, error) {
	shown := *c
	shown.Gossip.Keys = slices.Repeat([]string{redacted}, len(c.Gossip.Keys))
	shown.KeyLimits = c.keyLimitsToPrint()
	shown.Listeners = withoutCredentials(c.Listeners)
	out, err := marshal(&shown)
	if c.defaultDataDir { // an empty value would mean none
		out = dataDirLine.ReplaceAll(out, nil)
	}
	if err == nil && (c.references != nil || bytes.Contains(out, []byte("${"))) {
		var tree yaml.MapSlice
		if err = yaml.UnmarshalWithOptions(out, &tree, yaml.UseOrderedMap()); err == nil {
			out, err = marshal(c.asWritten("", tree))
		}
	}
	if err != nil {
		return nil, fmt.Errorf("print configuration: %w", err)
	}
	return out, nil
}

// withoutCredentials redacts the credentials in backend and probe headers.
func withoutCredentials(listeners []Listener) []Listener {
	listeners = slices.Clone(listeners)
	for i, l := range listeners {
		listeners[i].Rules = slices.Clone(l.Rules)
		for j, r := range l.Rules {
			listeners[i].Rules[j].Backends = withoutValues(r.Backends)
		}
		listeners[i].Backends = withoutValues(l.Backends)
		if l.Probe == nil {
			continue
		}
		probe := *l.Probe
		probe.Headers = maps.Clone(probe.Headers)
		for name := range probe.Headers {
			if credential.IsSecretHeader(name) {
				probe.Headers[name] = redacted
			}
		}
		listeners[i].Probe = &probe
	}
	return listeners
}

func marshal(v any) ([]byte, error) {
	return yaml.MarshalWithOptions(v, yaml.UseSingleQuote(false), yaml.IndentSequence(true))
}

// asWritten restores ${env:} and ${file:} references in a decoded value, and escapes literal text
// that looks like a reference.
func (c *Config) asWritten(path string, value any) any {
	if written, ok := c.references.Written(path); ok {
		return written
	}
	switch v := value.(type) {
	case yaml.MapSlice:
		for i, item := range v {
			v[i].Value = c.asWritten(yamlfile.Join(path, fmt.Sprint(item.Key)), item.Value)
		}
	case []any:
		for i := range v {
			v[i] = c.asWritten(fmt.Sprintf("%s[%d]", path, i), v[i])
		}
	case string:
		return yamlfile.Escape(v)
	}
	return value
}

// JSON is [Config.YAML] as JSON.
func (c *Config) JSON() ([]byte, error) {
	text, err := c.YAML()
	if err != nil {
		return nil, err
	}
	out, err := yaml.YAMLToJSON(text)
	if err != nil {
		return nil, fmt.Errorf("print configuration: %w", err)
	}
	return out, nil
}
