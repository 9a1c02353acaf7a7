#!/bin/sh
set -e
# On removal, dpkg passes "remove" and rpm passes 0. On an upgrade, both pass other values.
case "$1" in
remove | 0)
	if [ -d /run/systemd/system ]; then
		# The proxy stops first, so that its running requests can finish.
		systemctl disable --now cairn-proxy.service
		systemctl disable --now cairn-standby.service
		systemctl disable --now cairn.service
	fi
	;;
esac
