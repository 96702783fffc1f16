"""The whole system under random trouble. docs/design/chaos.md describes the method."""
