apiVersion: v2
name: last-ticket
description: A ticket shop that shows the race for the last ticket, and the locks that prevent it
type: application
version: 0.17.0
appVersion: 0.17.0
kubeVersion: ">=1.31.0-0" # for matchLabelKeys in an anti-affinity
