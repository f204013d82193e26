"""The cases of `interfaces`. Each subject takes a server that has not started and a size, and yields its figures."""
