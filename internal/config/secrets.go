package config

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/subak-io/subak/internal/base/textfile"
	"github.com/subak-io/subak/internal/base/yamlfile"
)

// Secrets holds the keys and tokens that the configuration refers to. They must never be printed.
type Secrets struct {
	Keys           [][]byte // gossip keys of 32 bytes, in the operator's order
	Tokens         []string // admin tokens; empty if none is required
	ReadTokens     []string // read-only admin tokens
	KeysTokens     []string // admin tokens that read, and change only single keys
	LimitAPITokens []string
	Warnings       []string // about lines that were skipped
	// Revoked is set if the secrets are usable despite an error; see [Config.Secrets].
	Revoked bool
}

const (
	maxSecretBytes = 64 << 10
	maxKeys        = 64
)

// Secrets reads the gossip keys and all tokens from the configuration and the files that it
// names. [Load] does not read them, so that a configuration can be checked on a machine without the
// secrets. The error is a [Faults].
//
// If the only errors are token files whose lines are all comments, it also returns secrets in which those
// files admit nobody. A starting node fails on the error, while a running node applies them.
func (c *Config) Secrets() (Secrets, error) {
	var s Secrets
	var faults, revoked Faults
	for _, text := range c.Gossip.Keys {
		key, err := decodeKey(text) // validated at load time
		if err != nil {
			return Secrets{}, fmt.Errorf("gossip.keys: %w", err)
		}
		s.Keys = append(s.Keys, key)
	}
	if file := c.Gossip.KeyFile; file != "" {
		var fs Faults
		s.Keys, fs = readKeys(file)
		faults = append(faults, fs...)
	}
	tokens := func(field, file string) []string {
		found, warnings, fs := readTokens(field, file)
		s.Warnings = append(s.Warnings, warnings...)
		if found != nil {
			revoked = append(revoked, fs...)
		} else {
			faults = append(faults, fs...)
		}
		return found
	}
	s.Tokens, s.ReadTokens = tokens("admin.token_file", c.Admin.TokenFile), tokens("admin.read_token_file", c.Admin.ReadTokenFile)
	if slices.ContainsFunc(s.ReadTokens, func(t string) bool { return slices.Contains(s.Tokens, t) }) {
		faults = append(faults, yamlfile.Origin{File: c.Admin.ReadTokenFile, Line: 1}.Fault("admin.read_token_file",
			"has a token of admin.token_file, which may change everything", "write another output of subak keygen"))
	}
	s.KeysTokens = tokens("admin.keys_token_file", c.Admin.KeysTokenFile)
	if slices.ContainsFunc(slices.Concat(s.Tokens, s.ReadTokens), func(t string) bool { return slices.Contains(s.KeysTokens, t) }) {
		faults = append(faults, yamlfile.Origin{File: c.Admin.KeysTokenFile, Line: 1}.Fault("admin.keys_token_file",
			"has a token of admin.token_file or admin.read_token_file, which would then allow more than it should", "write another output of subak keygen"))
	}
	s.LimitAPITokens = tokens("limit_api.token_file", c.LimitAPI.tokenFile())
	if slices.ContainsFunc(slices.Concat(s.Tokens, s.ReadTokens, s.KeysTokens), func(t string) bool { return slices.Contains(s.LimitAPITokens, t) }) {
		faults = append(faults, yamlfile.Origin{File: c.LimitAPI.TokenFile, Line: 1}.Fault("limit_api.token_file",
			"has a token of the admin interface, which every caller could then use", "write another output of subak keygen"))
	}
	if len(faults) > 0 {
		return Secrets{}, append(faults, revoked...)
	}
	if len(revoked) > 0 {
		s.Revoked = true
		return s, revoked
	}
	return s, nil
}

// CheckSecrets returns the faults in those files of Secrets that this user can read, so that a configuration
// can still be checked on any machine.
func (c *Config) CheckSecrets() Faults {
	_, err := c.Secrets()
	faults, _ := errors.AsType[Faults](err)
	return slices.DeleteFunc(faults, func(f Fault) bool {
		_, err := os.ReadFile(f.File)
		return err != nil
	})
}

// SecretFiles names the files that Secrets reads. Some names may be empty.
func (c *Config) SecretFiles() []string {
	return []string{c.Gossip.KeyFile, c.Admin.TokenFile, c.Admin.ReadTokenFile, c.Admin.KeysTokenFile, c.LimitAPI.tokenFile()}
}

func readKeys(file string) (keys [][]byte, faults Faults) {
	at := yamlfile.Origin{File: file, Line: 1}
	data, err := textfile.ReadFile(file, maxSecretBytes)
	if err != nil {
		what, fix := unreadable(err, "copy the cluster's key there (subak keygen makes one for a new cluster), and let this user read it")
		return nil, Faults{at.Fault("gossip.key_file", what, fix)}
	}
	for text := range strings.Lines(string(data)) {
		text = strings.TrimSpace(text)
		if text != "" && !strings.HasPrefix(text, "#") {
			key, err := decodeKey(text)
			if strings.ContainsRune(text, 0) {
				err = errors.New("is UTF-16 text, as >> in PowerShell appends it")
			}
			if err != nil {
				faults = append(faults, at.Fault("gossip.key_file", "the key "+err.Error(), "write the output of subak keygen"))
			}
			keys = append(keys, key)
		}
		at.Line++
	}
	if len(keys) == 0 || len(keys) > maxKeys {
		faults = append(faults, yamlfile.Origin{File: file, Line: 1}.Fault("gossip.key_file", fmt.Sprintf("contains %d keys", len(keys)), fmt.Sprintf("write one to %d keys, one on each line", maxKeys)))
	}
	return keys, faults
}

// ascii reports whether s is valid in an HTTP header.
func ascii(s string) bool {
	return strings.IndexFunc(s, func(r rune) bool { return r <= ' ' || r > '~' }) < 0
}

// missingFiles warns of files that a node needs and that are missing or unusable here.
// They are not errors, so that a configuration can be checked anywhere.
func (c *Config) missingFiles() []string {
	var out []string
	there := func(files ...string) bool {
		regular := true
		for _, file := range files {
			if file == "" { // not configured
				continue
			}
			info, err := os.Stat(file)
			if err != nil {
				out = append(out, fmt.Sprintf("%s is not there yet; a node needs it to run", file))
			}
			regular = regular && err == nil && info.Mode().IsRegular()
		}
		return regular
	}
	there(c.SecretFiles()...)
	for _, t := range c.tlsSections() {
		there(t.Dir)
		if there(t.CertFile, t.KeyFile, t.ClientCAFile) && t.CertFile != "" {
			out = append(out, t.certFileWarnings()...)
		}
	}
	return out
}
