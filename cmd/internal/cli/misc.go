package cli

import (
	"cmp"
	"crypto/rand"
	"encoding/base64"
	"fmt"

	"github.com/spf13/cobra"
	"github.com/spf13/cobra/doc"

	"github.com/subak-io/subak/internal/base/buildinfo"
)

func readBuild() buildinfo.Info {
	b := buildinfo.Read()
	b.Version += variant
	return b
}

func (p *program) versionCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use: "version", Short: "Print the version of this program", Args: cobra.NoArgs,
		RunE: func(*cobra.Command, []string) error {
			b := readBuild()
			page := &page{}
			revision := b.Revision
			if b.Modified {
				revision += " with local changes"
			} else if revision == "" && b.Checksum != "" {
				revision = "not recorded by go install; it is the commit of the tag"
			}
			page.labelled("subak", b.Version)
			page.labelled("revision", revision)
			page.labelled("checksum", b.Checksum)
			page.labelled("go", b.Go)
			page.labelled("platform", b.Platform)
			return p.show(b, page)
		},
	}
	return p.withJSON(cmd)
}

func (p *program) keygenCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "keygen",
		Short: "Generate a gossip encryption key or an admin token",
		Long: `Print 32 random bytes as base64: a key for gossip.keys or gossip.key_file, or a
token for admin.token_file.`,
		Example: `  (umask 077; subak keygen > gossip.keys)`,
		Args:    cobra.NoArgs,
		RunE: func(*cobra.Command, []string) error {
			text := newKey()
			return p.show(map[string]string{"key": text}, newPage("%s", text))
		},
	}
	return p.withJSON(cmd)
}

func newKey() string {
	key := make([]byte, 32)
	rand.Read(key) // never fails: the program ends if the system has no randomness
	return base64.StdEncoding.EncodeToString(key)
}

// Commands returns the tree of commands, for the reference in the manual.
func Commands() *cobra.Command { return (&program{}).root() }

func (p *program) manCommand() *cobra.Command {
	return &cobra.Command{
		Use:   "man [DIR]",
		Short: "Write manual pages for all commands into a directory",
		Args:  cobra.MaximumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			dir := cmp.Or(append(args, ".")...)
			header := &doc.GenManHeader{Section: "1", Source: "subak " + readBuild().Version, Manual: "Subak"}
			if err := doc.GenManTree(cmd.Root(), header, dir); err != nil {
				return &failure{exitBroken, fmt.Errorf("write manual pages: %w", err), "name a directory that exists and is writable"}
			}
			return nil
		},
	}
}
