package cli

import (
	"errors"
	"io/fs"
	"os"
	"slices"
	"strings"
)

const gitignoreFile = ".gitignore"

// extendGitignore appends the patterns that .gitignore lacks, and reports whether there were any. It leaves out
// those that the user has negated.
func extendGitignore(patterns []string) (changed bool, err error) {
	old, err := os.ReadFile(gitignoreFile)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return false, err
	}
	missing := slices.Clone(patterns)
	for line := range strings.Lines(string(old)) {
		listed := strings.Trim(line, "!/ \r\n")
		missing = slices.DeleteFunc(missing, func(pattern string) bool { return strings.Trim(pattern, "/") == listed })
	}
	if len(missing) == 0 {
		return false, nil
	}
	text := "# Subak's secrets and data\n" + strings.Join(missing, "\n") + "\n"
	if len(old) > 0 {
		text = "\n" + text
	}
	f, err := os.OpenFile(gitignoreFile, os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o644)
	if err != nil {
		return false, err
	}
	_, err = f.WriteString(text)
	return true, errors.Join(err, f.Close())
}
