#!/usr/bin/env bash

# Splits a text into the array `words` as a shell does, but expands and runs nothing. Fails if a quote is not closed.
split_words() {
  local text=$1 word='' is_in_word='' is_quoted=''
  local continued=$'^\\\\\n' blank='^[[:space:]]+' comment=$'^#[^\n]*' single="^'([^']*)'"
  local escaped='^\\(.)' plain="^([^[:space:]\\\\\"']+)" quoted='^\\([$`"\])|^([^"\]+|\\)'
  words=()

  while [[ $text ]]; do
    if [[ $text =~ $continued ]]; then
      :
    elif [[ $text =~ ^\" ]]; then
      is_in_word=true
      if [[ $is_quoted ]]; then is_quoted=; else is_quoted=true; fi
    elif [[ $is_quoted && $text =~ $quoted ]]; then
      word+=${BASH_REMATCH[1]}${BASH_REMATCH[2]}
    elif [[ $text =~ $blank || (-z $is_in_word && $text =~ $comment) ]]; then
      if [[ $is_in_word ]]; then words+=("$word"); fi
      word='' is_in_word=''
    elif [[ $text =~ $single || $text =~ $escaped || $text =~ $plain ]]; then
      word+=${BASH_REMATCH[1]} is_in_word=true
    else
      return 1
    fi
    text=${text:${#BASH_REMATCH[0]}}
  done

  if [[ $is_in_word ]]; then words+=("$word"); fi
  [[ -z $is_quoted ]]
}
