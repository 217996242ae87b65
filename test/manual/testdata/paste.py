"""Pastes an example of settings into the generated file, as the comments on its keys tell a reader to."""
import re
import sys


def sections(path):
    text = open(path, encoding="utf-8").read()
    return {part.split(":")[0]: part for part in re.split(r"(?m)^(?=[a-z_]+:)", text)[1:]}


generated = sections(sys.argv[1])
for key, text in sections(sys.argv[2]).items():
    head, _, body = text.partition("\n")
    if key not in generated and "# add at the end" in head:
        generated[key] = text
    elif key in generated and "# replace this section" in head:
        generated[key] = text
    elif key in generated and re.match(r"\w+: +# add to this section", head):
        generated[key] += body
    else:
        sys.exit(f"the example does not say where {key} goes in the generated file, or says it wrongly")
print("".join(generated.values()))
