package rig

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
)

// Build compiles the Go package pkg, as seen from dir, to path. It always builds static
// and with -trimpath, as make build does, so that all builds share one cache.
func Build(ctx context.Context, dir, pkg, path string, flags ...string) error {
	return compile(ctx, dir, path, slices.Concat([]string{"build", "-trimpath", "-o", path}, flags, []string{pkg})...)
}

// compile runs a go command that leaves an executable at path.
func compile(ctx context.Context, dir, path string, args ...string) error {
	cmd := exec.CommandContext(ctx, "go", args...)
	cmd.Dir = dir
	cmd.Env = append(cmd.Environ(), "CGO_ENABLED=0")
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("build %s: %w\n%s", filepath.Base(path), err, bytes.TrimSpace(out))
	}
	return nil
}

// ModuleRoot returns the root of the Go module that contains the working directory.
func ModuleRoot() (string, error) {
	out, err := exec.Command("go", "list", "-m", "-f", "{{.Dir}}").Output()
	if out = bytes.TrimSpace(out); err != nil || len(out) == 0 {
		return "", errors.New("run this inside the repository, with Go on the PATH: it builds from the source")
	}
	return string(out), nil
}

// binaryVariable is the environment variable that holds the path of the built binary, so that a
// test process that re-executes itself does not build it again.
const binaryVariable = "TESTBED_SUBAK_BINARY"

const (
	subakPackage = "github.com/subak-io/subak/cmd/subak"
	// sourcesSuffix is appended to the binary's path for the file that lists its sources.
	sourcesSuffix = ".sources"
)

// BuildSubak is for TestMain. It builds subak in a temporary directory, or ends the process
// if it cannot. The function that it returns removes the binary and exits.
func BuildSubak() (exit func(code int)) {
	exit = func(code int) {
		_ = errors.Join(os.Remove(Subak()), os.Remove(Subak()+sourcesSuffix), os.Remove(filepath.Dir(Subak())))
		os.Exit(code)
	}
	if Subak() != "" {
		return exit
	}
	dir, err := os.MkdirTemp("", "subak-test-")
	if err == nil {
		path := filepath.Join(dir, "subak")
		// Unlike go build, go run caches the linked executable, so the tests of many packages link
		// it only once.
		copyOut := `sh -c 'cp "$0" "$` + binaryVariable + `"'`
		if err = os.Setenv(binaryVariable, path); err == nil {
			err = compile(context.Background(), "", path, "run", "-trimpath", "-exec", copyOut, subakPackage)
		}
		if err == nil {
			err = listSources(path + sourcesSuffix)
		}
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		exit(1)
	}
	return exit
}

// listSources writes the paths of the binary's sources to a file.
func listSources(to string) error {
	paths, err := sourcesOf(subakPackage)
	if err != nil {
		return err
	}
	return os.WriteFile(to, paths, 0o600)
}

// sourcesOf returns the paths of the packages' directories, embedded files and go.mod, one in each line.
func sourcesOf(packages ...string) ([]byte, error) {
	const format = `{{if and .Module .Module.Main}}{{println .Dir}}` +
		`{{range .EmbedFiles}}{{$.Dir}}/{{println .}}{{end}}{{if not .DepOnly}}{{.Module.GoMod}}{{end}}{{end}}`
	paths, err := exec.Command("go", append([]string{"list", "-deps", "-f", format}, packages...)...).Output()
	if err != nil {
		return nil, fmt.Errorf("list the sources of %v: %w", packages, err)
	}
	return paths, nil
}

// Subak returns the path of the binary that [BuildSubak] made.
//
// It also opens the binary's sources. Go's test cache notices the files that a test opens, but not those
// of TestMain or of a child process, and would otherwise keep a result after the binary has changed.
func Subak() string {
	path := os.Getenv(binaryVariable)
	sources, _ := os.ReadFile(path + sourcesSuffix)
	openEach(sources)
	return path
}

// DependOn makes the cached result of a test depend on packages that the test passes to a go command.
func DependOn(packages ...string) error {
	sources, err := sourcesOf(packages...)
	openEach(sources)
	return err
}

func openEach(sources []byte) {
	for source := range strings.Lines(string(sources)) {
		if f, err := os.Open(strings.TrimSuffix(source, "\n")); err == nil {
			_ = f.Close()
		}
	}
}
