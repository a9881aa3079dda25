# The Debian package. The script dist sets the variables, and runs nfpm in the directory that has
# the files.
name: kith
arch: ${ARCH}
version: ${VERSION}
version_schema: none
section: admin
priority: optional
maintainer: The kith authors
homepage: https://github.com/kith-go/kith
license: MIT
description: |-
  cluster membership, replicated keys, locks and messages
  The agent runs a node of a kith cluster. The command line shows and operates
  the cluster, and gives scripts its keys, locks, groups and functions.
recommends:
  - ca-certificates

umask: 0o022
contents:
  - {src: kith, dst: /usr/bin/kith, file_info: {mode: 0755}}
  - {src: debian/kith.service, dst: /usr/lib/systemd/system/kith.service}
  - {src: completions/kith.bash, dst: /usr/share/bash-completion/completions/kith}
  - {src: completions/kith.zsh, dst: /usr/share/zsh/vendor-completions/_kith}
  - {src: completions/kith.fish, dst: /usr/share/fish/vendor_completions.d/kith.fish}
  - {src: LICENSE, dst: /usr/share/doc/kith/copyright}
  - {src: README.md, dst: /usr/share/doc/kith/README.md}
  - {dst: /etc/kith, type: dir, file_info: {mode: 0755}} # the unit does not start without it

scripts:
  postinstall: debian/postinst
  preremove: debian/prerm
  postremove: debian/postrm
