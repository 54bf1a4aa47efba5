//go:build linux

package main

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	"github.com/subak-io/subak/internal/sim/rig"
	"github.com/subak-io/subak/testbed/run"
	"github.com/subak-io/subak/testbed/scenario"
)

// builder makes the executables that scenarios need, below the module's bin.
type builder struct {
	root string // of the module
	bin  string
}

func newBuilder() (*builder, error) {
	root, err := rig.ModuleRoot()
	return &builder{root: root, bin: filepath.Join(root, "bin")}, err
}

// names returns the paths of the executables, which may not be built yet.
func (b *builder) names(all []scenario.Scenario) run.Binaries {
	out := run.Binaries{
		Subak: filepath.Join(b.bin, "subak"), Baseline: filepath.Join(b.bin, "subak-baseline"),
		Older: map[string]string{}, Version: b.version(),
	}
	for _, s := range all {
		if o := s.Cluster.Older; o != nil {
			out.Older[o.Commit] = filepath.Join(b.bin, "subak-"+o.Commit)
		}
	}
	return out
}

// version returns the version of the working tree.
func (b *builder) version() string {
	if v := os.Getenv(versionVariable); v != "" {
		return v
	}
	out, err := b.command(context.Background(), b.root, "git", "describe", "--tags", "--always", "--dirty").Output()
	if err != nil {
		return "dev"
	}
	return strings.TrimSpace(string(out))
}

func (b *builder) build(ctx context.Context, c choice, all []scenario.Scenario) error {
	bins := b.names(all)
	if err := b.compile(ctx, b.root, bins.Subak, bins.Version); err != nil {
		return err
	}
	for i := range all {
		for _, v := range c.variants(&all[i]) {
			if v.NeedsBaseline() {
				if err := b.compile(ctx, b.root, bins.Baseline, bins.Version, "-tags", "baseline"); err != nil {
					return err
				}
			}
		}
	}
	for commit, path := range bins.Older {
		if err := b.older(ctx, commit, path); err != nil {
			return err
		}
	}
	return nil
}

func (b *builder) compile(ctx context.Context, dir, path, version string, flags ...string) error {
	// Older commits have no cmd/subak.
	return rig.Build(ctx, dir, "./cmd/node", path, append(flags, "-ldflags", "-s -w -X main.version="+version)...)
}

// older builds another commit from its archive, once.
func (b *builder) older(ctx context.Context, commit, path string) error {
	if _, err := os.Stat(path); err == nil {
		return nil
	}
	dir, err := os.MkdirTemp("", "subak-older-")
	if err != nil {
		return err
	}
	defer func() { _ = os.RemoveAll(dir) }() // a leftover temporary directory is harmless
	archive := filepath.Join(dir, "tree.tar")
	if said, err := b.command(ctx, b.root, "git", "archive", "-o", archive, commit).CombinedOutput(); err != nil {
		return fmt.Errorf("the older version %s is not in this repository's history: %s; fix: git fetch --unshallow, or leave out the scenarios with cluster.older", commit, bytes.TrimSpace(said))
	}
	if said, err := b.command(ctx, dir, "tar", "-xf", archive).CombinedOutput(); err != nil {
		return fmt.Errorf("unpack %s: %w\n%s", commit, err, said)
	}
	return b.compile(ctx, dir, path, commit)
}

func (b *builder) command(ctx context.Context, dir, name string, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, name, args...)
	cmd.Dir = dir
	return cmd
}
