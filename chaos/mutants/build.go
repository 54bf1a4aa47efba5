package main

import (
	"context"
	"encoding/json"
	"os"
	"path/filepath"
	"strings"

	"github.com/subak-io/subak/internal/sim/rig"
)

// builder builds the simulator in dir.
type builder struct {
	root string // of the module
	dir  string // temporary
}

// newBuilder builds below dir; empty means a temporary directory.
func newBuilder(dir string) (*builder, error) {
	root, err := rig.ModuleRoot()
	if err != nil {
		return nil, err
	}
	if dir == "" {
		dir, err = os.MkdirTemp("", "mutants")
	} else {
		dir, err = filepath.Abs(dir)
	}
	return &builder{root, dir}, err
}

// simulator builds one simulator that contains all mutants, and returns its path. It
// builds the tests that serve as adversaries in the same way.
func (b *builder) simulator(ctx context.Context) (string, error) {
	overlay, err := b.overlay()
	if err != nil {
		return "", err
	}
	flags := []string{"-ldflags=-s -w", "-overlay", overlay}
	for _, kind := range []string{churn, mixed, allowance} {
		if err := b.buildChurnTests(ctx, kind, flags); err != nil {
			return "", err
		}
	}
	bin := filepath.Join(b.dir, "sim")
	return bin, rig.Build(ctx, b.root, "./chaos/sim", bin, flags...)
}

// overlay writes the patched files and returns the path of their list for go build.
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
