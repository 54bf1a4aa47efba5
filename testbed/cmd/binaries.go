//go:build linux

package main

import (
	"context"
	"errors"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"

	"github.com/subak-io/subak/internal/base/atomicfile"
	"github.com/subak-io/subak/internal/sim/rig"
	"github.com/subak-io/subak/testbed/evidence"
	"github.com/subak-io/subak/testbed/run"
	"github.com/subak-io/subak/testbed/scenario"
)

// builder builds the executables that scenarios need, in the module's bin directory.
type builder struct {
	root string // root directory of the module
	bin  string
}

func newBuilder() (*builder, error) {
	root, err := rig.ModuleRoot()
	return &builder{root: root, bin: filepath.Join(root, "bin")}, err
}

// names returns the paths of the executables, which may not be built yet.
func (b *builder) names() run.Binaries {
	return run.Binaries{Subak: filepath.Join(b.bin, "subak"), Baseline: filepath.Join(b.bin, "subak-baseline"), Version: b.version()}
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
	bins := b.names()
	// Use the same flags as make build, so that an up-to-date executable is not linked again.
	flags := []string{"-ldflags", "-s -w -X main.version=" + bins.Version}
	if err := rig.Build(ctx, b.root, "./cmd/subak", bins.Subak, flags...); err != nil {
		return err
	}
	if err := rewriteByPages(bins.Subak); err != nil {
		return err
	}
	needsBaseline := func(s scenario.Scenario) bool {
		return slices.ContainsFunc(c.variants(&s), evidence.Variant.NeedsBaseline)
	}
	if slices.ContainsFunc(all, needsBaseline) {
		if err := rig.Build(ctx, b.root, "./cmd/subak", bins.Baseline, append(flags, "-tags", "baseline")...); err != nil {
			return err
		}
	}
	return nil
}

// rewriteByPages rewrites an executable one page at a time, to make a node's resident memory
// comparable between runs. Linux caches a file in chunks as large as the writes that created it,
// and counts an entire chunk as resident when a process touches one byte. That alone changes the
// figure by up to 16 MB, none of which is the node's private memory.
func rewriteByPages(executable string) error {
	content, err := os.ReadFile(executable)
	if err != nil {
		return err
	}
	err = atomicfile.Publish(executable, func(w io.Writer) error {
		for page := range slices.Chunk(content, os.Getpagesize()) {
			if _, err := w.Write(page); err != nil {
				return err
			}
		}
		return nil
	})
	return errors.Join(err, os.Chmod(executable, 0o755))
}

func (b *builder) command(ctx context.Context, dir, name string, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, name, args...)
	cmd.Dir = dir
	return cmd
}
