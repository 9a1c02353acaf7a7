//go:build deployment && linux

package kubernetes

import (
	"net"
	"testing"

	"filippo.io/age"

	"github.com/cairndb/cairn/tools/deployment/internal/kube"
	"github.com/cairndb/cairn/tools/deployment/internal/minio"
)

func TestRestoreIntoNewRelease(t *testing.T) {
	ns := newNamespace(t)
	url := minio.Start(t, net.JoinHostPort(kube.HostIP, "9000")).Bucket(t, "backups")
	identity, err := age.GenerateX25519Identity()
	must(t, err)
	ns.SetSecret("s3", map[string]string{"AWS_ACCESS_KEY_ID": minio.AccessKey, "AWS_SECRET_ACCESS_KEY": minio.SecretKey})
	ns.SetSecret("identity", map[string]string{"identity": identity.String()})

	source := newRelease(t, ns, "source")
	source.install(shape{3, 0}, "backup.url="+url, "backup.credentials=s3", "backup.recipients="+identity.Recipient().String())
	w := source.startWriter()
	w.stop()
	first := source.nodes()[0]
	_, err = first.Exec("cairn", "backup", source.nodeAddr(source.client.Load(), first), "--name=final")
	must(t, err)
	source.uninstall()

	restored := newRelease(t, ns, "restored")
	restored.install(shape{2, 1}, "restore.url="+url, "restore.at=final", "restore.credentials=s3", "restore.identity=identity")
	ns.Logf("restore: read back %d writes", w.readBack(restored))

	// Neither a restart nor an empty volume may restore again.
	later := restored.startWriter()
	restored.restart()
	restored.scale(shape{2, 2})
	later.checkOnline("restart and scale-out after the restore")
	restored.loseVolume(restored.nodes()[0])
	restored.awaitShape(shape{2, 2})
	later.check("loss of a restored volume")
	w.readBack(restored)
}
