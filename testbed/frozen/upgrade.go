package frozen

import (
	"errors"
	"os"
	"regexp"
	"strconv"
	"strings"

	"github.com/subak-io/subak/internal/config"
)

var (
	missingTrust = regexp.MustCompile(`^listeners\[(\d+)\]\.(trusted_peers|trusted_hops)$`)
	// listenField matches what precedes the field listen: the start of its line, or a separator within braces.
	listenField = regexp.MustCompile(`(?m)(^ +|[{,] *)listen:`)
)

// NameProxies follows the upgrade step for trusted_peers and trusted_hops. It adds those that loading has reported
// as missing to the files, and leaves all other errors to the next load.
func NameProxies(loadErr error) error {
	faults, _ := errors.AsType[config.Faults](loadErr)
	for _, f := range faults {
		found := missingTrust.FindStringSubmatch(f.Field)
		if found == nil || !strings.HasPrefix(f.What, "is missing") {
			continue
		}
		listener, _ := strconv.Atoi(found[1]) // the pattern has matched digits
		field := map[string]string{"trusted_peers": "trusted_peers: [127.0.0.0/8]", "trusted_hops": "trusted_hops: 0"}[found[2]]
		if err := addField(f.File, listener, field); err != nil {
			return err
		}
	}
	return nil
}

func addField(file string, listener int, field string) error {
	text, err := os.ReadFile(file)
	if err != nil {
		return err
	}
	head, list, _ := strings.Cut("\n"+string(text), "\nlisteners:")
	at := listenField.FindAllStringSubmatchIndex(list, -1)[listener]
	before, separator := list[at[2]:at[3]], ", "
	if strings.TrimSpace(before) == "" {
		separator = "\n" + before
	}
	edited := head + "\nlisteners:" + list[:at[3]] + field + separator + list[at[3]:]
	return os.WriteFile(file, []byte(edited[1:]), 0o600)
}
