package cli

import "testing"

func TestFlagsTakeTheSpellingsOfTheFile(t *testing.T) {
	for _, c := range []struct{ command, flag, text, want string }{
		{"status", "timeout", "2 Minutes", "2m0s"}, {"status", "watch", "5S", "5s"}, {"top", "by", "Refused", "refused"}, {"init", "job", "HAProxy", "haproxy"},
	} {
		cmd, _, err := (&program{}).root().Find([]string{c.command})
		if err != nil {
			t.Fatal(err)
		}
		if err := cmd.Flags().Set(c.flag, c.text); err != nil || cmd.Flags().Lookup(c.flag).Value.String() != c.want {
			t.Errorf("--%s %q: got %v, %v; want %s", c.flag, c.text, cmd.Flags().Lookup(c.flag).Value, err, c.want)
		}
	}
}
