package config

import (
	"fmt"
	"strings"
	"testing"
)

func TestAProvidersKeyIsReadAsPeopleSaveIt(t *testing.T) {
	const key = "sk-proj-7Q2M4XW9RT5B8NC3=="
	load := func(header, scheme, text string) (value, warnings string) {
		c, err := Load([]string{write(t, pricedBase+fmt.Sprintf(
			"listeners: [{name: g, listen: 127.0.0.1:8080, budget: calls, backends: [{url: 'https://api.example.com', set_headers: {%s: '%s${file:%s}'}}]}]\n",
			header, scheme, write(t, text)))}, []string{}, nil)
		if err != nil {
			t.Fatalf("%q: %v", text, err)
		}
		return c.Listeners[0].Backends[0].SetHeaders[header], strings.Join(c.Warnings(), "\n")
	}
	for header, scheme := range map[string]string{"Authorization": "Bearer ", "x-api-key": ""} {
		for _, form := range []string{
			"%s\r\n", `"%s"`, "'%s'", "“%s”", "OPENAI_API_KEY=%s", `export OPENAI_API_KEY="%s"`, "api_key = '%s'", "OPENAI_API_KEY: %s",
			"%s,", `"%s";`, "Bearer %s", "%s # production", "%s\u200b",
		} {
			if got, warnings := load(header, scheme, fmt.Sprintf(form, key)); got != scheme+key || strings.Contains(warnings, "set_headers") {
				t.Errorf("%s from %q: got %q; %s", header, form, got, warnings)
			}
		}
		for _, text := range []string{"TODO", "<your key>", "sk-...", "OPENAI_API_KEY=", "OPENAI_API_KEY=your-key-here", key + " production"} {
			if _, warnings := load(header, scheme, text); !strings.Contains(warnings, "set_headers."+header) || strings.Contains(warnings, key) {
				t.Errorf("%s from %q: the warnings are %q", header, text, warnings)
			}
		}
	}
	for _, value := range []string{"Basic YTpiYw==", "Token token=a1b2c3", "key=a1b2c3d4", `Digest username="a", realm="b"`, "Bearer QUJDREVGRw=="} {
		if got, warnings := load("Authorization", "", value); got != value || strings.Contains(warnings, "set_headers") {
			t.Errorf("%q has become %q; %s", value, got, warnings)
		}
	}
}
