"""Compiles a container engine's seccomp profile to BPF, for a process without capabilities.

Usage: compile_profile.py PROFILE GOARCH OUTPUT
"""
import json
import sys

import seccomp

path, arch, output = sys.argv[1:]
with open(path) as f:
    profile = json.load(f)
default = seccomp.ERRNO(profile["defaultErrnoRet"])
program = seccomp.SyscallFilter(default)
for rule in profile["syscalls"]:
    action = seccomp.ALLOW if rule["action"] == "SCMP_ACT_ALLOW" else seccomp.ERRNO(rule["errnoRet"])
    needs = rule["includes"]
    if action == default or "caps" in needs or arch not in needs.get("arches", [arch]):
        continue
    args = [
        seccomp.Arg(a["index"], getattr(seccomp, a["op"].removeprefix("SCMP_CMP_")), a["value"], a["valueTwo"])
        for a in rule["args"] or []
    ]
    for name in rule["names"]:
        # The profile also names the calls of other architectures and newer kernels.
        if seccomp.resolve_syscall(seccomp.Arch.NATIVE, name) >= 0:
            program.add_rule(action, name, *args)
with open(output, "wb") as f:
    program.export_bpf(f)
