package config

import (
	"slices"
	"strings"

	"github.com/subak-io/subak/internal/base/credential"
	"github.com/subak-io/subak/internal/base/yamlfile"
)

// GuardedFile is a file that controls access, such as a key or token file.
type GuardedFile struct {
	Path string
	// Holds describes the file's content, such as "the teams' keys".
	Holds string
	// Public is set if the content is not secret, so that only write access is a risk.
	Public bool
}

// GuardedFiles lists the files that contain keys or tokens, without duplicates. It includes
// configuration files that contain a literal key.
func (c *Config) GuardedFiles() []GuardedFile {
	files := append(slices.Clone(c.secretSources),
		GuardedFile{Path: c.Gossip.KeyFile, Holds: "the gossip keys"},
		GuardedFile{Path: c.Admin.TokenFile, Holds: "the admin tokens"},
		GuardedFile{Path: c.Admin.ReadTokenFile, Holds: "the admin tokens for reading"},
		GuardedFile{Path: c.Admin.KeysTokenFile, Holds: "the admin tokens for keys"})
	for _, l := range c.Listeners {
		files = append(files, GuardedFile{Path: l.TLS.KeyFile, Holds: "a private key for TLS"})
		if l.Auth != nil {
			list, _ := l.Auth.Read() // CheckKeyFiles reports an error
			files = append(files, GuardedFile{Path: l.Auth.KeyFile, Holds: "the teams' keys", Public: list != nil && list.OnlyDigests()})
		}
	}
	for _, f := range c.KeysFiles() {
		files = append(files, GuardedFile{Path: f.Path, Holds: "the keys of key limit " + f.Limit.Name, Public: !f.Limit.KeyIsSecret()})
	}
	for _, e := range c.Envoy {
		files = append(files, GuardedFile{Path: e.TLS.KeyFile, Holds: "a private key for TLS"})
	}
	if a := c.LimitAPI; a != nil {
		files = append(files, GuardedFile{Path: a.TokenFile, Holds: "the tokens of the limit API"}, GuardedFile{Path: a.TLS.KeyFile, Holds: "a private key for TLS"})
	}
	files = slices.DeleteFunc(files, func(f GuardedFile) bool { return f.Path == "" })
	slices.SortStableFunc(files, func(a, b GuardedFile) int { return strings.Compare(a.Path, b.Path) })
	return slices.CompactFunc(files, func(a, b GuardedFile) bool { return a.Path == b.Path })
}

// noteSecret records which files contain a secret field's value: the files that the field
// references, or else the configuration file itself.
func (k *checker) noteSecret(path, holds string) {
	sources := k.References().Sources(path)
	if sources == nil {
		k.c.secretSources = append(k.c.secretSources, GuardedFile{Path: k.Place(path).File, Holds: holds})
	}
	for _, source := range sources {
		if file, ok := strings.CutPrefix(source, "file:"); ok {
			k.c.secretSources = append(k.c.secretSources, GuardedFile{Path: file, Holds: holds})
		}
	}
}

// noteCredentials calls noteSecret for each credential among a backend's headers.
func (k *checker) noteCredentials(path string, headers map[string]string) {
	for name, value := range headers {
		if value != "" && credential.IsSecretHeader(name) {
			k.noteSecret(yamlfile.Join(path, name), "a backend's key")
		}
	}
}
