package match

import "testing"

func TestNamesThatSomeServerConfusesAreAlike(t *testing.T) {
	for _, c := range []struct {
		sent            string
		alike, resemble bool
	}{
		{"API_KEY", true, true},
		{"api-key", true, true},
		{"api.key", true, true},
		{"api key", true, true},
		{"api[key", true, true},
		{" api_key", false, true},
		{"api_key\x00x", false, true},
		{"api_key[0]", false, true},
		{"[api_key]", false, true},
		{"api_keys", false, false},
		{"api_ke", false, false},
		{"api?key", false, false},
		{"api_kez", false, false},
	} {
		if alike, resemble := Alike(c.sent, "api_key"), Resembles(c.sent, "api_key"); alike != c.alike || resemble != c.resemble {
			t.Errorf("%q: got alike %t and resembling %t", c.sent, alike, resemble)
		}
	}
}

func TestAPairHidesANameOnlyAfterAMarkAndBeforeAValue(t *testing.T) {
	for pair, want := range map[string]bool{
		"a=1;key=2": true, "a=1;b,%4Bey=2;c": true, "key=1": false, "a=1;key": false, "a=1;key;b=2": false, "a=1;b=key": false, "a=1;key[;b=2": false,
	} {
		if got := Hides(pair, ";,", "key"); got != want {
			t.Errorf("%s: got %t", pair, got)
		}
	}
}
