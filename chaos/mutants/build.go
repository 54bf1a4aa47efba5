package main

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
)

// builder compiles the simulator and the test binaries, with all mutants patched in.
type builder struct {
	root string // the module's root directory
	dir  string // for the patched sources and the binaries
}

// binary returns the path of the simulator or test binary that implements the adversary a.
func (b *builder) binary(a Adversary) string {
	return filepath.Join(b.dir, strings.ReplaceAll(cmp.Or(a.Tests, "sim"), "/", "-")) // two packages may have the same name
}

// build builds the programs that the mutants need.
func (b *builder) build(ctx context.Context, list []Mutant) error {
	overlay, err := b.overlay()
	if err != nil {
		return err
	}
	built := map[string]bool{}
	for _, m := range list {
		args, bin := []string{"build"}, b.binary(m.Adversary)
		if built[bin] {
			continue
		}
		built[bin] = true
		if m.Adversary.Tests != "" {
			args = []string{"test", "-c", "-vet=off", "-tags=slow"}
		}
		args = append(args, "-trimpath", "-ldflags=-s -w", "-overlay", overlay, "-o", bin, "./"+cmp.Or(m.Adversary.Tests, "chaos/sim"))
		if _, err := b.output(ctx, "CGO_ENABLED=0", "go", args...); err != nil {
			return err
		}
	}
	return nil
}

// output runs a program in the module's root with one additional environment variable. An error
// includes the program's output.
func (b *builder) output(ctx context.Context, variable, program string, args ...string) ([]byte, error) {
	var stderr bytes.Buffer
	cmd := exec.CommandContext(ctx, program, args...)
	cmd.Dir, cmd.Stderr = b.root, &stderr
	cmd.Env = append(cmd.Environ(), variable, "SUBAK_TIER=full") // a mutant may need a search at full length
	out, err := cmd.Output()
	if err != nil {
		err = fmt.Errorf("%v: %w\n%s%s", cmd, err, out, &stderr)
	}
	return out, err
}

// overlay writes the source files with the mutants patched in, and returns the path of the JSON
// file to pass to go build -overlay.
func (b *builder) overlay() (string, error) {
	texts, err := patchTree(os.DirFS(b.root), Mutants())
	if err != nil {
		return "", err
	}
	if err := os.MkdirAll(b.dir, 0o755); err != nil {
		return "", err
	}
	list := struct{ Replace map[string]string }{map[string]string{}}
	for file, text := range texts {
		patched := filepath.Join(b.dir, strings.ReplaceAll(file, "/", "_"))
		if err := os.WriteFile(patched, []byte(text), 0o644); err != nil {
			return "", err
		}
		list.Replace[filepath.Join(b.root, filepath.FromSlash(file))] = patched
	}
	raw, err := json.Marshal(list)
	if err != nil {
		return "", err
	}
	path := filepath.Join(b.dir, "overlay.json")
	return path, os.WriteFile(path, raw, 0o644)
}
