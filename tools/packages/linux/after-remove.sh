#!/bin/sh
set -e
if [ -d /run/systemd/system ]; then
	systemctl daemon-reload
fi
if [ "$1" = purge ]; then
	# Delete the user first, because that fails if a node or a proxy is still running.
	if getent passwd cairn >/dev/null && ! userdel cairn; then
		echo "cairn: stop that process, then purge again" >&2
		exit 1
	fi
	# The units may have been enabled without systemd running.
	rm -f /etc/systemd/system/*.wants/cairn.service /etc/systemd/system/*.wants/cairn-proxy.service \
		/etc/systemd/system/*.wants/cairn-standby.service
	rm -rf /etc/cairn /var/log/cairn
	if [ -d /var/lib/cairn ] && ! rmdir /var/lib/cairn 2>/dev/null; then
		# The next system user reuses this UID and must not inherit the data.
		chown -R root:root /var/lib/cairn
		echo "cairn: the data in /var/lib/cairn was kept. To delete it, run: rm -r /var/lib/cairn"
	fi
fi
