#!/bin/sh
set -e
# A purge makes root the owner of any remaining data.
if [ -e /var/lib/cairn/CAIRN ] && [ "$(stat -c %U /var/lib/cairn/CAIRN)" = root ]; then
	chown -R cairn:cairn /var/lib/cairn
fi
if [ -d /run/systemd/system ]; then
	systemctl daemon-reload
fi
# dpkg passes "configure" and the previous version, if any. rpm passes the number of installed versions.
if [ "$1" = 1 ] || { [ "$1" = configure ] && [ -z "$2" ]; }; then
	echo "cairn: review /etc/cairn/cairn.conf, then start the node: systemctl enable --now cairn"
else
	echo "cairn: a running node keeps using the old version. When it is safe to restart it, run: systemctl restart cairn"
	if [ -d /run/systemd/system ] && systemctl --quiet is-active cairn-proxy.service; then
		echo "cairn: the proxy keeps using the old version. After upgrading all nodes, run: systemctl restart cairn-proxy"
	fi
fi
