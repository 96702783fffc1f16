apiVersion: v2
name: quorate
description: An etcd-compatible cluster whose members bootstrap, join and leave by themselves
type: application
version: 0.8.0-dev
appVersion: 0.8.0-dev
kubeVersion: ">=1.27.0-0"
