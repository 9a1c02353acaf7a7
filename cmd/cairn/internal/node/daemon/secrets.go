package daemon

import (
	"time"

	"github.com/cairndb/cairn/engine/notice"
)

// secretsInterval is the time between two reads of the secret files.
const secretsInterval = 500 * time.Millisecond

// followSecrets applies changes of requirepass-file, masterauth-file and cluster-bus-secret-file.
func (d *Daemon) followSecrets() {
	if d.conf.HasSecretFiles() {
		d.repeat(secretsInterval, d.reloadSecrets)
	}
}

func (d *Daemon) reloadSecrets() {
	previous := d.conf.SecretFileError()
	changed, err := d.conf.ReloadSecrets()
	for _, name := range changed {
		notice.Log(d.log, "reloaded a secret file; the earlier value stays valid until the node restarts", "directive", name)
	}
	if err != nil && (previous == nil || previous.Error() != err.Error()) {
		d.log.Error("failed to reload a secret file; keeping the current value and retrying", "err", err)
	}
}
