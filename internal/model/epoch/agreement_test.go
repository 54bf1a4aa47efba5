package epoch

import (
	"reflect"
	"testing"
)

func TestTheVerdictOnAFileThatAllMembersHave(t *testing.T) {
	const agreed, other, newer = 1, 2, 3
	record := &Agreement{File: agreed}
	for name, tc := range map[string]struct {
		record *Agreement
		file   uint32
		want   Verdict
	}{
		"the first agreement":                      {nil, other, RecordFile},
		"the same file":                            {record, agreed, KeepRecord},
		"another file":                             {record, other, ApplyFile},
		"the same file after subak apply":          {record.AfterApply([]uint32{agreed}), agreed, KeepRecord},
		"a deploy that subak apply overtook":       {record.AfterApply([]uint32{agreed, other}), other, RecordFile},
		"a deploy that began after subak apply":    {record.AfterApply([]uint32{agreed, other}), newer, ApplyFile},
		"restarts roll back a reload":              {record.AfterReload([]uint32{agreed, other}, "a", other), agreed, ApplyFile},
		"another member has reloaded":              {record.AfterReload([]uint32{agreed, other}, "c", other), agreed, KeepRecord},
		"the member that overtook a deploy has it": {record.AfterReload([]uint32{other, newer}, "a", newer), other, RecordFile},
		"a deploy that a reload overtook":          {record.AfterReload([]uint32{other, newer}, "c", newer), other, RecordFile},
	} {
		if got := tc.record.Judge(tc.file, "a", true); got != tc.want {
			t.Errorf("%s: got the verdict %d, want %d", name, got, tc.want)
		}
	}
}

func TestAMergeKeepsWhatEachSideHasRecordedOfTheFiles(t *testing.T) {
	base := &Agreement{File: 1, Overtaken: []uint32{5}}
	deployed, applied := &Agreement{File: 2}, base.AfterApply([]uint32{1, 3})
	want := &Agreement{File: 2, Overtaken: []uint32{3}}
	for _, got := range []*Agreement{mergedAgreement(base, deployed, applied), mergedAgreement(base, applied, deployed)} {
		if !reflect.DeepEqual(got, want) {
			t.Errorf("got %+v, want %+v", got, want)
		}
	}
}
