"""Views in folders: what a batch job made of the past, and what a stream has made since, behind one set of keys.

Readers need nothing but files. They ask no stream, unpickle nothing, and run no function of a user, so that a service
can answer for anybody's view. ``docs/reference/formats/view.md`` describes the files, and
``docs/internals/design/views.md`` says why.

::

    documents    the small files: CURRENT, LIVE, STREAM          form       what the rows of a view are like
    generations  the stream's side: a file for each epoch        kinds      keys, values and merges of each form
    switch       makes a new version the current one             values     plain data as bytes, text and JSON
    reader       follows CURRENT and LIVE                        moment     answers from one set of files
    queries      questions and answers as text                   sorting    puts records in order
"""
