package migrate

import "fmt"

// UsageSetAsidePath is the pattern of the path, relative to the data directory, to which releases up to
// v0.2.0 move a month's CSV that they cannot read. They then count that month from 0.
const UsageSetAsidePath = "usage/%s.damaged"

// Totals is the usage of one month. It stands for *usage.Totals, whose package calls this one.
type Totals[T any] interface {
	// Covers reports whether the receiver could be a later state of the argument.
	Covers(T) bool
	// Merge adds the argument to the receiver, and returns the receiver.
	Merge(T) T
}

// UsageFiles has the content of a month's files. A file that is missing or unreadable has empty totals.
type UsageFiles[T Totals[T]] struct {
	Record, CSV, SetAside T
	// CSVPath and SetAsidePath are for messages. The latter is empty if there is no such file.
	CSVPath, SetAsidePath string
}

// Usage returns the totals of a month whose record file is missing, or is behind its CSV. Releases up to v0.2.0
// count only in the CSV, and leave the record of a later release as it is. loss, unless it is empty, says which
// counts may be missing. Usage may modify the totals in f.
func Usage[T Totals[T]](f UsageFiles[T]) (totals T, loss string) {
	known := f.Record
	if f.SetAsidePath != "" {
		if f.SetAside.Covers(known) {
			known = f.SetAside
		}
		restarted := fmt.Sprintf("an older version could not read %s and restarted counting from 0; ", f.SetAsidePath)
		if !f.CSV.Covers(known) {
			return known.Merge(f.CSV), restarted + "what can be read of it is added again"
		}
		return f.CSV, restarted + "unless you have merged that file, it is missing from the totals"
	}
	if !f.CSV.Covers(known) {
		return known, f.CSVPath + " has less than before an older version ran; what that version has counted is missing from the totals"
	}
	return f.CSV, ""
}
