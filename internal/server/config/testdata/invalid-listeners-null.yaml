listeners:
