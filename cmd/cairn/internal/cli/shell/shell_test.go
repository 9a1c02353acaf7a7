package shell

import "testing"

func TestCommand(t *testing.T) {
	t.Parallel()
	got := Command([]string{"/bin/cairn", "", "it's", "a\xff\n1", "--password", "secret", "--password=secret"})
	if want := `cairn '' 'it'\''s' $'a\377\0121' --password PASSWORD --password=PASSWORD`; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}
